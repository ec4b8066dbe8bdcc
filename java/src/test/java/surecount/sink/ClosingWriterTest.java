package surecount.sink;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.junit.jupiter.api.Test;

class ClosingWriterTest {

    /** A writer whose producer was fenced. */
    private static final class Fenced implements StatefulSinkWriter<String, Long>, CommittingSinkWriter<String, String> {
        final List<String> written = new ArrayList<>();

        @Override
        public void write(String element, Context context) {
            written.add(element);
        }

        @Override
        public void flush(boolean endOfInput) throws IOException {
            throw new IOException("refused");
        }

        @Override
        public List<Long> snapshotState(long checkpointId) {
            return List.of(checkpointId);
        }

        @Override
        public Collection<String> prepareCommit() {
            return written;
        }

        @Override
        public void close() throws IOException {
            throw new IOException("refused");
        }
    }

    @Test
    void refusedRecordsFailTheFlushButNotTheClosing() throws Exception {
        Fenced fenced = new Fenced();
        var writer = new ClosingWriter<>(fenced, fenced);
        writer.write("a", null);
        assertEquals(List.of("a"), writer.prepareCommit());
        assertEquals(List.of(7L), writer.snapshotState(7));
        assertThrows(IOException.class, () -> writer.flush(false));
        writer.close();
    }
}
