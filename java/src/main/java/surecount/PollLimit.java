package surecount;

import java.nio.ByteBuffer;
import java.util.Map;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerInterceptor;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.SerializationException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Headers;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.serialization.Deserializer;

/**
 * Ends a consumer's poll at a number of decompressed bytes. Kafka limits a poll by records, and a fetch by compressed
 * bytes, so a fetch of some kilobytes may hold gigabytes.
 *
 * <p>Set it as both deserializers and as an interceptor. Once the poll is full, the deserializers throw for the next
 * record. Kafka's consumer then returns the records before it, and deserializes the same record again in the next poll.
 * The interceptor resets the count. Kafka logs each exception as an error; {@code flink-conf} turns that logger off.
 *
 * <p>A consumer polls, deserializes and calls interceptors in the same thread.
 */
public final class PollLimit implements Deserializer<byte[]>, ConsumerInterceptor<byte[], byte[]> {

    /** A poll ends after the record with which it exceeds this size. */
    static final long MAX_BYTES = 8 << 20;

    private static final ThreadLocal<Poll> POLL = ThreadLocal.withInitial(Poll::new);

    /** What a thread has read in the present poll. */
    private static final class Poll {
        long bytes;

        /** Identifies the current record: Kafka passes the same headers object with its key and its value. */
        Headers headers;
    }

    private static final class PollFullException extends SerializationException {
        private static final long serialVersionUID = 1L;

        PollFullException() {
            super("The poll has reached " + MAX_BYTES + " bytes. The next poll continues with this record.");
        }
    }

    @Override
    public byte[] deserialize(String topic, byte[] data) {
        return data;
    }

    @Override
    public byte[] deserialize(String topic, Headers headers, ByteBuffer data) {
        Poll poll = POLL.get();
        // Check only at the start of a record. Otherwise a large key would fail every poll at its value.
        if (headers != poll.headers) {
            if (poll.bytes > MAX_BYTES) {
                throw new PollFullException();
            }
            poll.headers = headers;
            for (Header header : headers) {
                poll.bytes += header.key().length() + (header.value() == null ? 0 : header.value().length);
            }
        }
        poll.bytes += data.remaining();
        return Deserializer.super.deserialize(topic, headers, data);
    }

    @Override
    public ConsumerRecords<byte[], byte[]> onConsume(ConsumerRecords<byte[], byte[]> records) {
        POLL.remove();
        return records;
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public void onCommit(Map<TopicPartition, OffsetAndMetadata> offsets) {}

    @Override
    public void close() {}
}
