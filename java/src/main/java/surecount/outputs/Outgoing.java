package surecount.outputs;

import java.nio.ByteBuffer;
import java.util.function.Consumer;
import org.apache.flink.api.common.typeinfo.PrimitiveArrayTypeInfo;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.java.typeutils.ObjectArrayTypeInfo;
import org.apache.flink.util.OutputTag;
import surecount.records.RecordBatchLayout;

/**
 * A record for a sink: timestamp (int64), key, value, and then names and values of headers, alternating. All but names
 * may be null.
 *
 * <p>Python sends rejected records in blocks ({@code surecount/engine/decoding/rejected.py}). Numbers are
 * little-endian.
 *
 * <pre>
 *  0  int32   magic
 *  4  int32   layout
 *  8  int32   number of records
 * 12          for each record:
 *     int32   number of the record batch that holds the value, -1 if it is in this block
 *     int32   position of the value among the whole values of the record batch
 *     int32   its length
 *     int32   number of parts
 *             for each part int32 length (-1 null), and the bytes: key, value, names and values of headers, alternating
 * </pre>
 */
public final class Outgoing {

    public static final TypeInformation<byte[][]> TYPE =
            ObjectArrayTypeInfo.getInfoFor(byte[][].class, PrimitiveArrayTypeInfo.BYTE_PRIMITIVE_ARRAY_TYPE_INFO);

    public static final OutputTag<byte[][]> REJECTS = new OutputTag<>("rejects", TYPE);
    public static final OutputTag<byte[][]> CORRECTIONS = new OutputTag<>("corrections", TYPE);
    public static final OutputTag<byte[][]> DUPLICATES = new OutputTag<>("duplicates", TYPE);
    public static final OutputTag<byte[][]> RUNNING = new OutputTag<>("running", TYPE);

    public static final int TIMESTAMP = 0;
    public static final int KEY = 1;
    public static final int VALUE = 2;
    public static final int HEADERS = 3;

    /** "SCRJ". */
    static final int REJECTS_MAGIC = 0x4A524353;

    /** Returns a value that stayed in the JVM. */
    public interface ValueLookup {
        byte[] value(int recordBatch, int start, int size);
    }

    private Outgoing() {}

    /** Splits a block of rejected records. */
    public static void rejects(byte[] block, ValueLookup wholes, Consumer<byte[][]> to) {
        ByteBuffer from = RecordBatchLayout.view(block);
        check(from, REJECTS_MAGIC, "rejected records");
        int count = from.getInt();
        for (int i = 0; i < count; i++) {
            int recordBatch = from.getInt();
            int start = from.getInt();
            int size = from.getInt();
            byte[][] record = new byte[1 + from.getInt()][];
            for (int part = KEY; part < record.length; part++) {
                record[part] = part(from);
            }
            if (recordBatch >= 0) {
                record[VALUE] = wholes.value(recordBatch, start, size);
            }
            to.accept(record);
        }
        if (from.hasRemaining()) {
            throw new IllegalStateException("a block of rejected records has " + from.remaining() + " extra bytes");
        }
    }

    /** Reads the magic number and the layout with which blocks from Python begin. */
    public static void check(ByteBuffer from, int magic, String what) {
        int found = from.getInt();
        int layout = from.getInt();
        if (found != magic || layout != RecordBatchLayout.VERSION) {
            throw new IllegalStateException(String.format(
                    "a block of %s begins with %08x and layout %d, not with %08x and layout %d:"
                            + " use the job and the jar of the same surecount version",
                    what, found, layout, magic, RecordBatchLayout.VERSION));
        }
    }

    /** Reads a length and as many bytes. A length of -1 stands for null. */
    public static byte[] part(ByteBuffer from) {
        int length = from.getInt();
        if (length < 0) {
            return null;
        }
        byte[] part = new byte[length];
        from.get(part);
        return part;
    }
}
