package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class ReadAheadTest {

    private static final int MOST = (int) ReadAhead.MAX_BYTES;

    private final ReadAhead readAhead = ReadAhead.begin("readAhead-0");

    private static ConsumerRecord<byte[], byte[]> recordBatch(int size) {
        return new ConsumerRecord<>("events", 0, 0, null, new byte[size]);
    }

    /** Starts a thread that waits until this many bytes of record batches fit. */
    private Thread waiting(int more) throws InterruptedException {
        Thread thread = new Thread(() -> readAhead.await(more));
        thread.start();
        while (thread.isAlive() && thread.getState() != Thread.State.WAITING) {
            Thread.onSpinWait();
        }
        return thread;
    }

    @Test
    void aPollWaitsUntilTheTaskHasTakenEnoughRecordBatches() throws Exception {
        var recordBatches = List.of(recordBatch(MOST / 2), recordBatch(MOST / 2));
        recordBatches.forEach(readAhead::add);
        Thread poll = waiting(MOST / 2 + 1);
        ReadAhead.taken(recordBatches.get(0));
        while (poll.getState() != Thread.State.WAITING) {
            Thread.onSpinWait();
        }
        ReadAhead.taken(recordBatches.get(1));
        poll.join();
        assertEquals(0, readAhead.bytes());
    }

    @Test
    void aPollOfAnySizeFitsIfNoRecordBatchWaits() {
        readAhead.await(10L * MOST);
        readAhead.add(recordBatch(1));
        readAhead.await(MOST - 1);
    }

    @Test
    void closingTheSourceEndsTheWait() throws Exception {
        readAhead.add(recordBatch(MOST));
        Thread poll = waiting(1);
        assertTrue(poll.isAlive());
        readAhead.close();
        poll.join();
    }

    @Test
    void anInterruptEndsTheWaitAndIsNotCleared() throws Exception {
        readAhead.add(recordBatch(MOST));
        boolean[] isInterrupted = {false};
        Thread poll = new Thread(() -> {
            readAhead.await(1);
            isInterrupted[0] = Thread.currentThread().isInterrupted();
        });
        poll.start();
        poll.interrupt();
        poll.join();
        assertTrue(isInterrupted[0]);
    }

    @Test
    void closingAnOldReaderKeepsTheNewOneWithTheSameClientId() {
        ReadAhead next = ReadAhead.begin("readAhead-0");
        readAhead.close();
        assertEquals(next, ReadAhead.of("readAhead-0"));
        next.close();
        assertThrows(IllegalStateException.class, () -> ReadAhead.of("readAhead-0"));
    }

    @Test
    void aRecordBatchThatWasNotCountedCanBeTaken() {
        ReadAhead.taken(recordBatch(3));
    }
}
