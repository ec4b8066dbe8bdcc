package surecount.source;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;

/**
 * Connects a source's reader, in the task's thread, with the interceptor of its consumer, in another thread. Kafka
 * creates interceptors by class name, so they find this object by client id.
 *
 * <p>It limits the bytes of record batches that wait for the task. While the task waits for Python, the consumer reads
 * ahead.
 */
final class ReadAhead {

    /** The stopping offset of an unbounded partition. */
    static final long NO_STOP = Long.MAX_VALUE;

    /** The maximum number of bytes in waiting record batches. A single poll may exceed it. */
    static final long MAX_BYTES = 32 << 20;

    private static final Map<String, ReadAhead> BY_CLIENT = new ConcurrentHashMap<>();

    private final Map<TopicPartition, Long> stops = new ConcurrentHashMap<>();
    private long bytes;
    private boolean isClosed;

    /** Creates the object for a consumer. It replaces that of an earlier consumer with the same client id. */
    static ReadAhead begin(String clientId) {
        ReadAhead readAhead = new ReadAhead();
        BY_CLIENT.put(clientId, readAhead);
        return readAhead;
    }

    /**
     * Returns the object of a consumer. Throws IllegalStateException if there is none, since nothing would limit the
     * waiting record batches.
     */
    static ReadAhead of(String clientId) {
        ReadAhead found = BY_CLIENT.get(clientId);
        if (found == null) {
            throw new IllegalStateException("no source has the client id " + clientId
                    + ": this version of Flink's Kafka connector names its consumers differently");
        }
        return found;
    }

    /**
     * Returns the stopping offset of a partition. No record batch may extend over it, or Flink's source would drop all
     * its records.
     */
    long stop(TopicPartition partition) {
        return stops.getOrDefault(partition, NO_STOP);
    }

    void stopAt(TopicPartition partition, long offset) {
        stops.put(partition, offset);
    }

    /** Waits until {@code more} bytes of record batches fit, or until the source is closed. */
    synchronized void await(long more) {
        try {
            while (bytes > 0 && bytes + more > MAX_BYTES && !isClosed) {
                wait();
            }
        } catch (InterruptedException e) {
            // Closing the consumer interrupts this thread. Its records are dropped.
            Thread.currentThread().interrupt();
        }
    }

    /** Counts a record batch as waiting, until {@link #taken}. */
    void add(ConsumerRecord<byte[], byte[]> recordBatch) {
        int length = recordBatch.value().length;
        synchronized (this) {
            bytes += length;
        }
        recordBatch.headers().add(new Waiting(this, length));
    }

    /** Notes that the task has taken a record batch. */
    static void taken(ConsumerRecord<byte[], byte[]> recordBatch) {
        for (Header header : recordBatch.headers()) {
            if (header instanceof Waiting waiting) {
                waiting.readAhead.remove(waiting.length);
            }
        }
    }

    private synchronized void remove(int length) {
        bytes -= length;
        notifyAll();
    }

    synchronized long bytes() {
        return bytes;
    }

    /** Removes only its own entry: a restarted task may already have a new one. */
    void close() {
        BY_CLIENT.values().removeIf(readAhead -> readAhead == this);
        synchronized (this) {
            isClosed = true;
            notifyAll();
        }
    }

    /** Travels as a header with a record batch from the interceptor to the task. */
    private record Waiting(ReadAhead readAhead, int length) implements Header {

        @Override
        public String key() {
            return "surecount.waiting";
        }

        @Override
        public byte[] value() {
            return null;
        }
    }
}
