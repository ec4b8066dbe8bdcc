package surecount.watermarks;

import java.io.IOException;
import org.apache.flink.api.common.state.BroadcastState;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.state.OperatorStateStore;
import org.apache.flink.api.common.typeutils.base.LongSerializer;
import org.apache.flink.runtime.execution.Environment;
import surecount.records.RecordBatchLayout;

/**
 * Keeps windows closed through a restore, also in buckets that have no row in them. Flink's watermark starts again.
 *
 * <p>It tells the buckets by signals of two little-endian int64: a kind, and a time. {@code udfs/windows.py} reads them.
 */
public final class ClosedWindows {

    /** At a start: the last finite watermark of the snapshot. */
    static final long RESTORED = -1;

    /** At the end of the input, as by a drain: the newest event time. Its windows close before their time. */
    static final long ENDED = -2;

    /** Releases up to 0.5.0 refuse to read a snapshot with a name that they do not know. They know this one. */
    private static final String NAME = "newest";

    private static final long KEY = 0;

    private final BroadcastState<Long, Long> state;
    private long watermark;

    /** At a checkpoint, all subtasks have the same watermark. Broadcast state gives it to each at any parallelism. */
    public ClosedWindows(OperatorStateStore store) throws Exception {
        state = store.getBroadcastState(new MapStateDescriptor<>(NAME, LongSerializer.INSTANCE, LongSerializer.INSTANCE));
        watermark = state.contains(KEY) ? state.get(KEY) : PartitionWatermarks.NONE;
    }

    /** Notes a watermark that the buckets get. */
    public void passed(long ms) {
        if (ms != Long.MAX_VALUE) {
            watermark = Math.max(watermark, ms);
        }
    }

    public void snapshot() throws Exception {
        state.put(KEY, watermark);
    }

    public byte[] atStart() {
        return signal(RESTORED, watermark);
    }

    /** {@code name} is that under which the sources have told their {@link NewestTime}. */
    public byte[] atEnd(Environment task, String name) throws IOException {
        return signal(ENDED, NewestTime.exchange(task, name, PartitionWatermarks.NONE));
    }

    private static byte[] signal(long kind, long ms) {
        return RecordBatchLayout.buffer(2 * Long.BYTES).putLong(kind).putLong(ms).array();
    }
}
