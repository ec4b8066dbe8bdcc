package surecount.batches;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import java.util.function.UnaryOperator;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeaders;
import surecount.outputs.Outgoing;
import surecount.records.RecordBatchLayout;
import surecount.records.ReservedHeaders;

/**
 * The key and the producer's headers of a record, kept in the JVM because they are too large to send to Python.
 *
 * <p>PyFlink and Beam copy what goes to Python and back about ten times on the heap. So Python gets the record without
 * them, and with a receipt as its first header. If Python rejects the record, {@link #restore} puts them back.
 *
 * <p>They wait at the end of the record batch: the key, then names and values of headers, each after its length (int32,
 * -1 for null); then the receipt. A receipt is their total length (int32) and a random id, which no producer can guess.
 */
public final class Withheld {

    private static final byte[] HEADER_NAME = ReservedHeaders.WITHHELD.getBytes(UTF_8);
    private static final int RECEIPT_BYTES = Integer.BYTES + 2 * Long.BYTES;

    private final List<byte[]> parts = new ArrayList<>();
    private final byte[] receipt;
    private final ConsumerRecord<byte[], byte[]> whole;
    private final ConsumerRecord<byte[], byte[]> remainder;

    /** With {@code renamesHeaders}, all headers are the producer's, and {@link ReservedHeaders} renames them. */
    public Withheld(ConsumerRecord<byte[], byte[]> record, boolean renamesHeaders) {
        whole = record;
        List<Header> own = new ArrayList<>();
        parts.add(record.key());
        for (Header header : record.headers()) {
            String name = renamesHeaders ? ReservedHeaders.name(header.key()) : header.key();
            if (name.startsWith(ReservedHeaders.RESERVED)) {
                own.add(header);
            } else {
                parts.add(name.getBytes(UTF_8));
                parts.add(header.value());
            }
        }
        long length = parts.stream().mapToLong(part -> Integer.BYTES + (part == null ? 0L : part.length)).sum();
        UUID id = UUID.randomUUID();
        receipt = RecordBatchLayout.buffer(RECEIPT_BYTES)
                .putInt(Math.toIntExact(length))
                .putLong(id.getMostSignificantBits())
                .putLong(id.getLeastSignificantBits())
                .array();
        RecordHeaders headers = new RecordHeaders();
        headers.add(ReservedHeaders.WITHHELD, receipt);
        own.forEach(headers::add);
        remainder = new ConsumerRecord<>(
                record.topic(),
                record.partition(),
                record.offset(),
                record.timestamp(),
                record.timestampType(),
                -1,
                record.serializedValueSize(),
                null,
                record.value(),
                headers,
                record.leaderEpoch());
    }

    ConsumerRecord<byte[], byte[]> whole() {
        return whole;
    }

    /** Returns the record for Python: without key, and with the receipt and surecount's own headers only. */
    ConsumerRecord<byte[], byte[]> remainder() {
        return remainder;
    }

    /** Returns the number of bytes that {@link #copyTo} writes. */
    int length() {
        return RecordBatchLayout.view(receipt).getInt() + RECEIPT_BYTES;
    }

    void copyTo(ByteBuffer to) {
        for (byte[] part : parts) {
            to.putInt(part == null ? -1 : part.length);
            if (part != null) {
                to.put(part);
            }
        }
        to.put(receipt);
    }

    /**
     * Returns an {@link Outgoing} record with key and headers in place of its receipt, or unchanged if it has none.
     *
     * <p>{@code find} returns the record batch that ends with a receipt, or null.
     */
    public static byte[][] restore(byte[][] reject, UnaryOperator<byte[]> find) {
        int first = Outgoing.HEADERS;
        boolean hasReceipt = reject.length > first && Arrays.equals(reject[first], HEADER_NAME);
        byte[] receipt = hasReceipt ? reject[first + 1] : null;
        byte[] recordBatch = receipt != null && receipt.length == RECEIPT_BYTES ? find.apply(receipt) : null;
        if (recordBatch == null) {
            return reject;
        }
        int end = recordBatch.length - RECEIPT_BYTES;
        ByteBuffer from = RecordBatchLayout.view(recordBatch);
        from.position(end - RecordBatchLayout.view(receipt).getInt()).limit(end);
        List<byte[]> restored = new ArrayList<>(Arrays.asList(reject).subList(0, first));
        restored.set(Outgoing.KEY, Outgoing.part(from));
        while (from.hasRemaining()) {
            restored.add(Outgoing.part(from));
        }
        restored.addAll(Arrays.asList(reject).subList(first + 2, reject.length));
        return restored.toArray(new byte[0][]);
    }
}
