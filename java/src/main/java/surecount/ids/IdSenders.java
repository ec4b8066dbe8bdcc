package surecount.ids;

import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import surecount.records.DecodedRows;
import surecount.records.RecordBatchLayout;

/**
 * The lowest {@code IdWatermark} of a source's subtasks, as a subtask of inline deduplication has heard it.
 *
 * <p>Each sender tells it in a piece of {@link #BYTES}, little-endian: int32 number of senders, int32 number of this one,
 * and int64 watermark. No other piece has that size.
 */
public final class IdSenders {

    public static final int BYTES = 16;

    /** In place of the watermark of a subtask that holds no other back. */
    public static final long IGNORED = Long.MAX_VALUE;

    private final Map<Integer, Long> ofSenders = new HashMap<>();
    private long watermark = DecodedRows.NO_TIME;

    public static byte[] piece(int senders, int sender, long watermark) {
        return RecordBatchLayout.buffer(BYTES).putInt(senders).putInt(sender).putLong(watermark).array();
    }

    public void note(byte[] piece) {
        ByteBuffer from = RecordBatchLayout.view(piece);
        int senders = from.getInt();
        ofSenders.put(from.getInt(), from.getLong());
        long lowest = ofSenders.values().stream().min(Long::compare).orElseThrow();
        if (ofSenders.size() == senders && lowest != IGNORED) {
            watermark = Math.max(watermark, lowest);
        }
    }

    /** Returns the watermark, which never decreases. */
    public long watermark() {
        return watermark;
    }
}
