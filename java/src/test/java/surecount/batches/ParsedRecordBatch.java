package surecount.batches;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import surecount.Testing;
import surecount.records.RecordBatchLayout;

/** A simple reader of record batches. */
public record ParsedRecordBatch(int topic, int partition, List<ParsedRecordBatch.One> records, int wholeBytes) {

    /** Headers are names and values, alternating. {@code whole} is the original value. */
    public record One(long offset, long ms, String key, String value, String whole, int size, List<String> headers) {}

    public static ParsedRecordBatch of(byte[] recordBatch) {
        ByteBuffer head = RecordBatchLayout.view(recordBatch);
        if (head.getInt() != RecordBatchLayout.MAGIC || head.getInt() != RecordBatchLayout.VERSION) {
            throw new AssertionError("no record batch");
        }
        int topic = head.getInt();
        int partition = head.getInt();
        int count = head.getInt();
        byte[][] parts = new byte[RecordBatchLayout.PARTS][];
        for (int i = 0; i < parts.length; i++) {
            parts[i] = new byte[head.getInt()];
        }
        for (byte[] part : parts) {
            head.get(part);
        }
        if (head.hasRemaining()) {
            throw new AssertionError("bytes behind a record batch");
        }
        ByteBuffer index = RecordBatchLayout.view(parts[0]);
        ByteBuffer values = RecordBatchLayout.view(parts[1]);
        ByteBuffer keys = RecordBatchLayout.view(parts[2]);
        ByteBuffer headerLengths = RecordBatchLayout.view(parts[3]);
        ByteBuffer headerBytes = RecordBatchLayout.view(parts[4]);
        ByteBuffer wholes = RecordBatchLayout.view(parts[7]);
        List<One> records = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            long offset = index.getLong();
            long ms = index.getLong();
            int key = index.getInt();
            int value = index.getInt();
            int headers = index.getInt();
            int size = index.getInt();
            List<String> of = new ArrayList<>();
            for (int header = 0; header < headers; header++) {
                of.add(take(headerBytes, headerLengths.getInt()));
                of.add(take(headerBytes, headerLengths.getInt()));
            }
            String left = take(values, value);
            String whole = parts[7].length > 0 ? take(wholes, size) : left;
            records.add(new One(offset, ms, take(keys, key), left, whole, size, of));
        }
        for (ByteBuffer part : List.of(index, values, keys, headerLengths, headerBytes, wholes)) {
            if (part.hasRemaining()) {
                throw new AssertionError("bytes behind a part");
            }
        }
        return new ParsedRecordBatch(topic, partition, records, parts[7].length);
    }

    private static String take(ByteBuffer from, int length) {
        if (length < 0) {
            return null;
        }
        byte[] bytes = new byte[length];
        from.get(bytes);
        return Testing.text(bytes);
    }
}
