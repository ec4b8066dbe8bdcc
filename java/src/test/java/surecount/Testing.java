package surecount;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.TimestampType;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.util.OneInputStreamOperatorTestHarness;
import org.apache.flink.util.OutputTag;
import surecount.batches.RecordBatchEncoder;
import surecount.records.RecordBatchLayout;

/** Helpers for several tests. Bytes are compared as text. */
public final class Testing {

    public static final long SEED = Long.parseLong(System.getenv().getOrDefault("SURECOUNT_SEED", "1"));

    private Testing() {}

    public static byte[] utf8(String text) {
        return text == null ? null : text.getBytes(UTF_8);
    }

    public static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, UTF_8);
    }

    /** Returns the timestamp of an outgoing record, then its other parts as text. */
    public static List<Object> shown(byte[][] outgoing) {
        List<Object> shown = new ArrayList<>();
        shown.add(outgoing[0] == null ? null : RecordBatchLayout.view(outgoing[0]).getLong());
        for (int i = 1; i < outgoing.length; i++) {
            shown.add(text(outgoing[i]));
        }
        return shown;
    }

    /**
     * Encodes numbers as little-endian bytes: 4 for an Integer, 8 for a Long. Texts and arrays are appended as they
     * are.
     */
    public static byte[] bytes(Object... parts) {
        ByteBuffer to = RecordBatchLayout.buffer(1 << 16);
        for (Object part : parts) {
            if (part instanceof Integer number) {
                to.putInt(number);
            } else if (part instanceof Long number) {
                to.putLong(number);
            } else {
                to.put(part instanceof byte[] bytes ? bytes : utf8((String) part));
            }
        }
        byte[] bytes = new byte[to.position()];
        to.flip().get(bytes);
        return bytes;
    }

    /** Returns a Kafka record. Headers are names and values, alternating. */
    public static ConsumerRecord<byte[], byte[]> record(
            String topic, int partition, long offset, long ms, byte[] key, byte[] value, Object... headers) {
        RecordHeaders of = new RecordHeaders();
        for (int i = 0; i < headers.length; i += 2) {
            of.add((String) headers[i], (byte[]) headers[i + 1]);
        }
        return new ConsumerRecord<>(
                topic,
                partition,
                offset,
                ms,
                TimestampType.CREATE_TIME,
                key == null ? -1 : key.length,
                value == null ? -1 : value.length,
                key,
                value,
                of,
                Optional.empty());
    }

    public static ConsumerRecord<byte[], byte[]> record(long offset, byte[] value) {
        return record("events", 0, offset, 0, null, value);
    }

    /** Returns a record batch of records with these values. */
    public static byte[] recordBatch(RecordBatchEncoder encoder, byte[]... values) {
        List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
        for (byte[] value : values) {
            records.add(record(records.size(), value));
        }
        return encoder.encode(records, false).value();
    }

    /** Returns distinct values. The first is empty, the second null. */
    public static byte[][] values(int count, int size, Random random) {
        byte[][] values = new byte[count][];
        for (int i = 0; i < count; i++) {
            values[i] = i == 1 ? null : new byte[i == 0 ? 0 : size];
            if (i > 1) {
                random.nextBytes(values[i]);
            }
        }
        return values;
    }

    public interface Body<I, O> {
        void run(OneInputStreamOperatorTestHarness<I, O> harness) throws Exception;
    }

    /** Opens an operator, runs the body, and closes it. */
    public static <I, O> void with(OneInputStreamOperator<I, O> operator, Body<I, O> body) throws Exception {
        OneInputStreamOperatorTestHarness<I, O> harness = new OneInputStreamOperatorTestHarness<>(operator);
        try {
            harness.setProcessingTime(0);
            harness.open();
            body.run(harness);
        } finally {
            harness.close();
        }
    }

    /** Returns the output of an operator since the last call. Records are replaced by their content. */
    public static List<Object> sent(OneInputStreamOperatorTestHarness<?, ?> harness) {
        List<Object> sent = new ArrayList<>();
        for (Object one : harness.getOutput()) {
            sent.add(one instanceof StreamRecord<?> record ? record.getValue() : one);
        }
        harness.getOutput().clear();
        return sent;
    }

    public static List<List<Object>> side(OneInputStreamOperatorTestHarness<?, ?> harness, OutputTag<byte[][]> tag) {
        var queue = harness.getSideOutput(tag);
        return queue == null ? List.of() : queue.stream().map(one -> shown(one.getValue())).toList();
    }
}
