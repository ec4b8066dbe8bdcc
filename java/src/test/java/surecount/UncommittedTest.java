package surecount;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

class UncommittedTest {

    private long nowMs;
    private final Uncommitted uncommitted = new Uncommitted(1_000, () -> nowMs);

    @AfterEach
    void close() {
        uncommitted.close();
    }

    @Test
    void anOldOpenTransactionFailsTheCheckpoint() {
        uncommitted.written();
        nowMs = 1_001;
        uncommitted.written();
        assertThrows(IOException.class, () -> uncommitted.prepared(List.of("a")));
    }

    @Test
    void anOldTransactionOfAFailedCheckpointFailsALaterOne() throws IOException {
        uncommitted.written();
        uncommitted.prepared(List.of("a"));
        nowMs = 1_000;
        uncommitted.prepared(List.of());
        nowMs = 1_001;
        assertThrows(IOException.class, () -> uncommitted.prepared(List.of()));
    }

    @Test
    void aWriterWithoutUncommittedRecordsMayWaitForever() throws IOException {
        uncommitted.written();
        uncommitted.prepared(List.of("a"));
        Uncommitted.committed("a");
        nowMs = 1_000_000;
        uncommitted.prepared(List.of());
        uncommitted.written();
        assertDoesNotThrow(() -> uncommitted.prepared(List.of("a")));
    }
}
