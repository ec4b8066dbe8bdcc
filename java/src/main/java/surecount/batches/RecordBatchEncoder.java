package surecount.batches;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Optional;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.TimestampType;
import surecount.base.Bytes;
import surecount.json.RecordScanner;
import surecount.records.RecordBatchLayout;
import surecount.records.ReservedHeaders;

/** Encodes consecutive records of a partition as a record batch ({@link RecordBatchLayout}). Its buffers are reused. */
public final class RecordBatchEncoder {

    private final RecordScanner scanner;
    private final boolean sendsScannedValues;
    private final int maxValueBytes;

    private final Bytes index = new Bytes();
    private final Bytes headerLengths = new Bytes();
    private final Bytes headerBytes = new Bytes();
    private final Bytes tokenEntries = new Bytes();
    private final Bytes tokenTexts = new Bytes();

    /** For each record, whether Python gets its value. */
    private boolean[] areSent = {};

    private long keyBytes;
    private long sentBytes;
    private long wholeBytes;

    /**
     * Without a {@code scanner}, records have no tokens. Python gets the values that have tokens only with {@code
     * sendsScannedValues}, and never those of more than {@code maxValueBytes}.
     */
    public RecordBatchEncoder(RecordScanner scanner, boolean sendsScannedValues, int maxValueBytes) {
        this.scanner = scanner;
        this.sendsScannedValues = sendsScannedValues;
        this.maxValueBytes = maxValueBytes;
    }

    /**
     * Returns records as a single one with the offset of the last. With {@code renamesHeaders}, {@link
     * ReservedHeaders} renames their headers.
     */
    public ConsumerRecord<byte[], byte[]> encode(List<ConsumerRecord<byte[], byte[]>> records, boolean renamesHeaders) {
        return encode(records, renamesHeaders, null, records.get(records.size() - 1));
    }

    /** Returns a record batch of one record, whose key and headers Python does not get. */
    public ConsumerRecord<byte[], byte[]> encode(Withheld withheld) {
        return encode(List.of(withheld.remainder()), false, withheld, withheld.whole());
    }

    private ConsumerRecord<byte[], byte[]> encode(
            List<ConsumerRecord<byte[], byte[]>> records,
            boolean renamesHeaders,
            Withheld withheld,
            ConsumerRecord<byte[], byte[]> last) {
        LastRecord digested = LastRecord.of(last);
        TopicPartition partition = new TopicPartition(last.topic(), last.partition());
        return new Encoded(partition, last.offset(), bytes(records, renamesHeaders, withheld), digested);
    }

    /** A record batch as a Kafka record. {@code last} is null if it has no records. */
    public static final class Encoded extends ConsumerRecord<byte[], byte[]> {

        public final LastRecord last;

        public Encoded(TopicPartition partition, long offset, byte[] recordBatch, LastRecord last) {
            super(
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
            this.last = last;
        }
    }

    private byte[] bytes(List<ConsumerRecord<byte[], byte[]>> records, boolean renamesHeaders, Withheld withheld) {
        int count = records.size();
        clear(count);
        for (int i = 0; i < count; i++) {
            areSent[i] = add(records.get(i), renamesHeaders);
        }
        boolean keepsValues = sentBytes < wholeBytes;
        long[] lengths = {
            index.length(),
            sentBytes,
            keyBytes,
            headerLengths.length(),
            headerBytes.length(),
            tokenEntries.length(),
            tokenTexts.length(),
            (keepsValues ? wholeBytes : 0) + (withheld == null ? 0 : withheld.length())
        };
        ByteBuffer to = RecordBatchLayout.begin(records.get(0).partition(), count, lengths);
        index.copyTo(to);
        for (int i = 0; sentBytes > 0 && i < count; i++) {
            put(to, areSent[i] ? records.get(i).value() : null);
        }
        for (int i = 0; keyBytes > 0 && i < count; i++) {
            put(to, records.get(i).key());
        }
        headerLengths.copyTo(to);
        headerBytes.copyTo(to);
        tokenEntries.copyTo(to);
        tokenTexts.copyTo(to);
        for (int i = 0; keepsValues && i < count; i++) {
            put(to, records.get(i).value());
        }
        if (withheld != null) {
            withheld.copyTo(to);
        }
        return to.array();
    }

    private void clear(int count) {
        index.clear();
        headerLengths.clear();
        headerBytes.clear();
        tokenEntries.clear();
        tokenTexts.clear();
        keyBytes = 0;
        sentBytes = 0;
        wholeBytes = 0;
        if (areSent.length < count) {
            areSent = new boolean[2 * count];
        }
    }

    /** Adds a record's entry, headers and tokens. Returns whether Python gets its value. */
    private boolean add(ConsumerRecord<byte[], byte[]> record, boolean renamesHeaders) {
        int size = length(record.value());
        boolean fits = size <= maxValueBytes;
        Header[] headers = record.headers().toArray();
        byte[] value = fits ? record.value() : null;
        boolean isScanned = scanner != null && scanner.scan(value, headers, tokenEntries, tokenTexts);
        // A CloudEvent may have tokens and no value. Its copies must stay null.
        boolean isSent = fits && (sendsScannedValues || !isScanned || value == null);
        index.putLong(record.offset());
        index.putLong(record.timestamp());
        index.putInt(length(record.key()));
        index.putInt(isSent ? size : 0);
        index.putInt(putHeaders(headers, renamesHeaders));
        index.putInt(size);
        keyBytes += Math.max(length(record.key()), 0);
        wholeBytes += Math.max(size, 0);
        sentBytes += isSent ? Math.max(size, 0) : 0;
        return isSent;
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

    private static int length(byte[] bytes) {
        return bytes == null ? -1 : bytes.length;
    }

    private static void put(ByteBuffer to, byte[] bytes) {
        if (bytes != null) {
            to.put(bytes);
        }
    }
}
