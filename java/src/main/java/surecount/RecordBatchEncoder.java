package surecount;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.TimestampType;

/** Encodes consecutive records of a partition as a record batch ({@link RecordBatchLayout}). Its buffers are reused. */
final class RecordBatchEncoder {

    private final Projection projection;
    private final int maxValueBytes;

    /** Projected values, one after the other. */
    private final Bytes projected = new Bytes();

    private final Bytes headerLengths = new Bytes();
    private final Bytes headerBytes = new Bytes();

    /** For each record, the length of its value in the record batch. */
    private int[] lengths = {};

    /** For each record, the number of its headers. */
    private int[] headers = {};

    /** If {@code projection} is null, values stay whole. Values of more than {@code maxValueBytes} are left out. */
    RecordBatchEncoder(Projection projection, int maxValueBytes) {
        this.projection = projection;
        this.maxValueBytes = maxValueBytes;
    }

    /**
     * Returns records as a single one with the offset of the last. With {@code renamesHeaders}, {@link
     * ReservedHeaders} renames their headers.
     */
    ConsumerRecord<byte[], byte[]> encode(List<ConsumerRecord<byte[], byte[]>> records, boolean renamesHeaders) {
        return encode(records, renamesHeaders, null);
    }

    /** Returns a record batch of one record, whose key and headers Python does not get. */
    ConsumerRecord<byte[], byte[]> encode(Withheld withheld) {
        return encode(List.of(withheld.remainder()), false, withheld);
    }

    private ConsumerRecord<byte[], byte[]> encode(
            List<ConsumerRecord<byte[], byte[]>> records, boolean renamesHeaders, Withheld withheld) {
        ConsumerRecord<byte[], byte[]> last = records.get(records.size() - 1);
        TopicPartition partition = new TopicPartition(last.topic(), last.partition());
        return record(partition, last.offset(), bytes(records, renamesHeaders, withheld));
    }

    /** Returns a record batch as a Kafka record with this offset. */
    static ConsumerRecord<byte[], byte[]> record(TopicPartition partition, long offset, byte[] recordBatch) {
        return new ConsumerRecord<>(
                partition.topic(),
                partition.partition(),
                offset,
                ConsumerRecord.NO_TIMESTAMP,
                TimestampType.NO_TIMESTAMP_TYPE,
                -1,
                recordBatch.length,
                null,
                recordBatch,
                new RecordHeaders(),
                Optional.empty());
    }

    private byte[] bytes(List<ConsumerRecord<byte[], byte[]>> records, boolean renamesHeaders, Withheld withheld) {
        int count = records.size();
        clear(count);
        long keyBytes = 0;
        long wholeBytes = 0;
        long projectedBytes = 0;
        boolean isTooLarge = false;
        for (int i = 0; i < count; i++) {
            ConsumerRecord<byte[], byte[]> record = records.get(i);
            byte[] value = record.value();
            isTooLarge |= length(value) > maxValueBytes;
            lengths[i] = project(value);
            headers[i] = putHeaders(record.headers().toArray(), renamesHeaders);
            keyBytes += Math.max(length(record.key()), 0);
            wholeBytes += Math.max(length(value), 0);
            projectedBytes += Math.max(lengths[i], 0);
        }
        boolean isProjected = isTooLarge || projectedBytes < wholeBytes / 2;
        long valueBytes = isProjected ? projectedBytes : wholeBytes;
        long keptBytes = (isProjected ? wholeBytes : 0) + (withheld == null ? 0 : withheld.length());
        long total = RecordBatchLayout.HEAD_BYTES
                + (long) RecordBatchLayout.ENTRY_BYTES * count
                + valueBytes
                + keyBytes
                + headerLengths.length()
                + headerBytes.length()
                + keptBytes;
        ByteBuffer to = RecordBatchLayout.buffer(Math.toIntExact(total));
        to.putInt(RecordBatchLayout.MAGIC).putInt(RecordBatchLayout.VERSION);
        to.putInt(0).putInt(records.get(0).partition()).putInt(count);
        to.putInt(RecordBatchLayout.ENTRY_BYTES * count).putInt((int) valueBytes).putInt((int) keyBytes);
        to.putInt(headerLengths.length()).putInt(headerBytes.length()).putInt((int) keptBytes);
        putIndex(to, records, isProjected);
        putValues(to, records, isProjected);
        for (ConsumerRecord<byte[], byte[]> record : records) {
            put(to, record.key());
        }
        headerLengths.copyTo(to);
        headerBytes.copyTo(to);
        if (isProjected) {
            putValues(to, records, false);
        }
        if (withheld != null) {
            withheld.copyTo(to);
        }
        return to.array();
    }

    private void clear(int count) {
        projected.clear();
        headerLengths.clear();
        headerBytes.clear();
        if (lengths.length < count) {
            lengths = new int[2 * count];
            headers = new int[2 * count];
        }
        Arrays.fill(lengths, 0, count, 0);
    }

    /**
     * Returns the length of the value after projection. If that is shorter, the projected value is in {@code
     * projected}.
     */
    private int project(byte[] value) {
        if (value == null) {
            return -1;
        }
        if (value.length > maxValueBytes) {
            return 0;
        }
        int before = projected.length();
        if (projection == null || !projection.project(value, projected)) {
            return value.length;
        }
        int length = projected.length() - before;
        if (length == value.length) {
            projected.setLength(before);
        }
        return length;
    }

    private int putHeaders(Header[] all, boolean renamesHeaders) {
        for (Header header : all) {
            String name = renamesHeaders ? ReservedHeaders.name(header.key()) : header.key();
            byte[] utf8 = name.getBytes(StandardCharsets.UTF_8);
            byte[] value = header.value();
            headerLengths.putInt(utf8.length);
            headerLengths.putInt(length(value));
            headerBytes.put(utf8);
            if (value != null) {
                headerBytes.put(value);
            }
        }
        return all.length;
    }

    private void putIndex(ByteBuffer to, List<ConsumerRecord<byte[], byte[]>> records, boolean isProjected) {
        for (int i = 0; i < records.size(); i++) {
            ConsumerRecord<byte[], byte[]> record = records.get(i);
            int size = length(record.value());
            to.putLong(record.offset()).putLong(record.timestamp()).putInt(length(record.key()));
            to.putInt(isProjected ? lengths[i] : size).putInt(headers[i]).putInt(size);
        }
    }

    private void putValues(ByteBuffer to, List<ConsumerRecord<byte[], byte[]>> records, boolean isProjected) {
        int at = 0;
        for (int i = 0; i < records.size(); i++) {
            byte[] value = records.get(i).value();
            if (!isProjected || lengths[i] == length(value)) {
                put(to, value);
            } else {
                projected.copyTo(to, at, lengths[i]);
                at += lengths[i];
            }
        }
    }

    private static int length(byte[] bytes) {
        return bytes == null ? -1 : bytes.length;
    }

    private static void put(ByteBuffer to, byte[] bytes) {
        if (bytes != null) {
            to.put(bytes);
        }
    }
}
