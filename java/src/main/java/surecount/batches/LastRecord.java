package surecount.batches;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.zip.CRC32;
import java.util.zip.CRC32C;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.Record;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.utils.BufferSupplier;

/** The offset and a digest of the last record that a source has read of a partition. The digest has 64 bits. */
public record LastRecord(long offset, long digest) {

    /** Takes a record of Kafka, or a record batch. Returns null for a batch of transaction markers alone. */
    public static LastRecord of(ConsumerRecord<byte[], byte[]> record) {
        if (record instanceof RecordBatchEncoder.Encoded batch) {
            return batch.last;
        }
        long digest = digest(record.timestamp(), wrap(record.key()), wrap(record.value()), record.headers().toArray());
        return new LastRecord(record.offset(), digest);
    }

    /** Returns whether the first batch that Kafka has from this offset on shows another record there. */
    public boolean differsFrom(RecordBatch batch) {
        try (BufferSupplier buffers = BufferSupplier.create();
                var records = batch.streamingIterator(buffers)) {
            while (records.hasNext()) {
                Record record = records.next();
                if (record.offset() == offset) {
                    return digest != digest(record.timestamp(), record.key(), record.value(), record.headers());
                }
            }
        }
        return false; // compaction has removed it
    }

    private static ByteBuffer wrap(byte[] bytes) {
        return bytes == null ? null : ByteBuffer.wrap(bytes);
    }

    /** Two checksums that the CPU computes, as this runs for each record batch. Snapshots keep it: never change it. */
    private static long digest(long timestamp, ByteBuffer key, ByteBuffer value, Header[] headers) {
        CRC32C high = new CRC32C();
        CRC32 low = new CRC32();
        add(high, low, ByteBuffer.allocate(Long.BYTES).putLong(0, timestamp));
        add(high, low, key);
        add(high, low, value);
        for (Header header : headers) {
            add(high, low, wrap(header.key().getBytes(StandardCharsets.UTF_8)));
            add(high, low, wrap(header.value()));
        }
        return high.getValue() << Integer.SIZE | low.getValue();
    }

    private static void add(CRC32C high, CRC32 low, ByteBuffer part) {
        // The length keeps the parts apart.
        high.update(ByteBuffer.allocate(Integer.BYTES).putInt(0, part == null ? -1 : part.remaining()));
        if (part != null) {
            high.update(part.duplicate());
            low.update(part.duplicate());
        }
    }
}
