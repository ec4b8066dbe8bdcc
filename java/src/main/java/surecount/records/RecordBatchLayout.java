package surecount.records;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * The layout of a record batch: consecutive records of a partition as one array of bytes. {@code RecordBatchEncoder}
 * makes record batches, {@code Batcher} gathers them, and {@code surecount/engine/fields/record_batches.py} reads them.
 * They are not the record batches in which Kafka stores records. Numbers are little-endian.
 *
 * <pre>
 *  0  int32     magic
 *  4  int32     layout
 *  8  int32     index of the topic among those of the job, or its number in {@code FoundTopics}
 * 12  int32     partition
 * 16  int32     number of records; 0 in an announcement of the partition
 * 20  8 int32   lengths of the eight parts
 * 52            the parts
 * </pre>
 *
 * <ol>
 *   <li>The index. For each record: offset and timestamp, 8 bytes each; then length of the key, length of the value in
 *       part 2, number of headers, and original length of the value, 4 bytes each. A length of -1 stands for null.
 *   <li>The values that Python gets. One that is too large has a length of 0, and in the aggregate job also one that
 *       has tokens.
 *   <li>The keys.
 *   <li>The lengths of each header's name and value, 4 bytes each.
 *   <li>The headers, name and value alternating.
 *   <li>The kind and length of each token, record by record ({@code JsonScanner}). Empty if the job does not read JSON.
 *   <li>The texts of the tokens.
 *   <li>What stays in the JVM: all values if part 2 lacks any, then a very large key and headers ({@code Withheld}).
 * </ol>
 */
public final class RecordBatchLayout {

    public static final int VERSION = 7;

    /** "SCPK". */
    public static final int MAGIC = 0x4B504353;

    public static final int TOPIC_AT = 8;
    public static final int PARTITION_AT = 12;
    public static final int RECORDS_AT = 16;
    public static final int LENGTHS_AT = 20;
    public static final int PARTS = 8;
    public static final int HEAD_BYTES = LENGTHS_AT + PARTS * Integer.BYTES;
    public static final int ENTRY_BYTES = 32;
    public static final int HEADER_ENTRY_BYTES = 8;

    private RecordBatchLayout() {}

    /** Returns a record batch without records, which announces that the partition is read. */
    public static byte[] announcement(int topic, int partition) {
        ByteBuffer recordBatch = buffer(HEAD_BYTES);
        recordBatch.putInt(MAGIC).putInt(VERSION).putInt(topic).putInt(partition);
        return recordBatch.array();
    }

    /** Returns a buffer for a record batch whose parts have these lengths, with its head. The topic is set later. */
    public static ByteBuffer begin(int partition, int records, long[] lengths) {
        long size = HEAD_BYTES;
        for (long length : lengths) {
            size += length;
        }
        ByteBuffer recordBatch = buffer(Math.toIntExact(size));
        recordBatch.putInt(MAGIC).putInt(VERSION).putInt(0).putInt(partition).putInt(records);
        for (long length : lengths) {
            recordBatch.putInt((int) length);
        }
        return recordBatch;
    }

    /** Returns why bytes are not a valid record batch, or null if they are. */
    public static String fault(byte[] bytes) {
        if (bytes == null || bytes.length < HEAD_BYTES || view(bytes).getInt(0) != MAGIC) {
            return "expected record batches, but got raw records: the consumer lacks the interceptor "
                    + "surecount.source.RecordBatchingInterceptor";
        }
        int layout = view(bytes).getInt(4);
        return layout == VERSION ? null : "expected record batches of layout " + VERSION + ", but got layout " + layout;
    }

    public static ByteBuffer view(byte[] recordBatch) {
        return ByteBuffer.wrap(recordBatch).order(ByteOrder.LITTLE_ENDIAN);
    }

    public static ByteBuffer buffer(int size) {
        return ByteBuffer.allocate(size).order(ByteOrder.LITTLE_ENDIAN);
    }
}
