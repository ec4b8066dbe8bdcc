package surecount.outputs;

import java.nio.ByteBuffer;
import org.apache.flink.streaming.api.functions.ProcessFunction;
import org.apache.flink.types.Row;
import org.apache.flink.util.Collector;
import surecount.records.RecordBatchLayout;

/**
 * Splits blocks of results and corrections into records. It gets rows of a kind and a block, whose layout is in {@code
 * surecount/engine/windowing/result_blocks.py}. Corrections and running totals go to side outputs. A running total
 * without numbers is a tombstone.
 */
public final class Results extends ProcessFunction<Row, byte[][]> {

    private static final long serialVersionUID = 2L;

    static final int RESULT = 0;
    static final int CORRECTION = 1;
    static final int RUNNING = 3;

    /** "SCRE". */
    static final int MAGIC = 0x45524353;

    /** The texts of a column, one after the other. */
    private static final class Column {
        private final ByteBuffer block;
        private int lengthAt;
        private int start;
        private int length;

        Column(ByteBuffer block, int lengthAt, int start) {
            this.block = block;
            this.lengthAt = lengthAt;
            this.start = start;
        }

        /** Returns the column after this one, which has {@code count} texts and has not been read yet. */
        Column following(int count) {
            int end = start;
            for (int i = 0; i < count; i++) {
                end += block.getInt(lengthAt + i * Integer.BYTES);
            }
            return new Column(block, lengthAt + count * Integer.BYTES, end);
        }

        void next() {
            start += length;
            length = block.getInt(lengthAt);
            lengthAt += Integer.BYTES;
        }

        int copy(byte[] to, int at) {
            System.arraycopy(block.array(), start, to, at, length);
            return at + length;
        }
    }

    @Override
    public void processElement(Row row, Context context, Collector<byte[][]> out) {
        int kind = (Integer) row.getField(0);
        if (kind != RESULT && kind != CORRECTION && kind != RUNNING) {
            throw new IllegalStateException("unknown kind of block: " + kind);
        }
        ByteBuffer block = RecordBatchLayout.view((byte[]) row.getField(1));
        Outgoing.check(block, MAGIC, "results");
        int runs = block.getInt();
        int records = block.getInt();
        int lengthsAt = block.position() + runs * Integer.BYTES;
        Column head = new Column(block, lengthsAt, lengthsAt + (4 * runs + 2 * records) * Integer.BYTES);
        Column keyTail = head.following(runs);
        Column middle = keyTail.following(runs);
        Column tail = middle.following(runs);
        Column key = tail.following(runs);
        Column rest = key.following(records);
        for (int run = 0; run < runs; run++) {
            head.next();
            keyTail.next();
            middle.next();
            tail.next();
            for (int left = block.getInt(); left > 0; left--) {
                key.next();
                rest.next();
                byte[] k = new byte[head.length + key.length + keyTail.length];
                keyTail.copy(k, key.copy(k, head.copy(k, 0)));
                byte[] v = new byte[head.length + key.length + middle.length + rest.length + tail.length];
                tail.copy(v, rest.copy(v, middle.copy(v, key.copy(v, head.copy(v, 0)))));
                byte[][] record = {null, k, kind == RUNNING && rest.length == 0 ? null : v};
                if (kind == RESULT) {
                    out.collect(record);
                } else {
                    context.output(kind == RUNNING ? Outgoing.RUNNING : Outgoing.CORRECTIONS, record);
                }
            }
        }
    }
}
