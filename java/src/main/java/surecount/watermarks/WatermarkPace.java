package surecount.watermarks;

import java.util.List;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.OperatorStateStore;
import org.apache.flink.api.common.typeutils.base.LongSerializer;
import org.apache.flink.runtime.execution.Environment;

/**
 * Lets the watermark for the windows step advance in steps that are neither too large nor too small.
 *
 * <ul>
 *   <li>It stays within the {@link ClosingLimit}, so checkpoints complete while many windows close. The windows step
 *       cannot pause by itself: at a checkpoint, all its subtasks must have closed the same windows.
 *   <li>While large batches catch up with the past, it moves only every {@link #CATCH_UP_MS}. Each move has a cost in
 *       each bucket. It also moves before a barrier.
 * </ul>
 */
final class WatermarkPace implements AutoCloseable {

    static final long CATCH_UP_MS = 1_000;
    /** A batch with so many record batches is large. A full record batch has 251 records. */
    static final int LARGE_BATCH = 40;
    /** A job has caught up if no record has come so long after a batch. */
    static final long QUIET_MS = 30;

    private final ListState<Long> state;
    private final ClosingLimit limit;

    private boolean isBusy;
    private long allowed = PartitionWatermarks.NONE;
    private long movedMs = -CATCH_UP_MS;
    private long decodedMs = -CATCH_UP_MS;

    WatermarkPace(ClosingLimit limit, ListState<Long> state) {
        this.limit = limit;
        this.state = state;
    }

    /** {@code name} is that of the {@link ClosingReporter}. State has the limit, which may be in use at a savepoint. */
    static WatermarkPace start(Environment task, String name, OperatorStateStore store) throws Exception {
        ListState<Long> state = store.getListState(new ListStateDescriptor<>("limit", LongSerializer.INSTANCE));
        long restored = ClosingLimit.UNLIMITED;
        for (long one : state.get()) {
            restored = Math.min(restored, one);
        }
        ClosingLimit limit = new ClosingLimit(task.getGlobalAggregateManager(), name, restored);
        limit.start(limit::ask);
        return new WatermarkPace(limit, state);
    }

    void snapshot() throws Exception {
        state.update(List.of(limit.lowest()));
    }

    /** Notes the end of a batch, and returns whether it was large. */
    boolean decoded(int recordBatches, long nowMs) {
        if (nowMs - decodedMs < CATCH_UP_MS) {
            limit.hurry();
        }
        decodedMs = nowMs;
        isBusy = recordBatches >= LARGE_BATCH;
        return isBusy;
    }

    /** Ends the wait until the next large batch: no record has followed the last one, or a barrier follows. */
    void release() {
        isBusy = false;
    }

    /** Returns whether any watermark may be sent, also the last. */
    boolean isUnlimited() {
        return limit.lowest() == ClosingLimit.UNLIMITED;
    }

    /** Returns the watermark to send in place of {@code wanted}. It never decreases. */
    long allow(long wanted, long nowMs) {
        long next = Math.min(wanted, limit.lowest());
        if (next < wanted) {
            limit.hurry();
        }
        // A job that keeps up moves by little, and its results do not wait.
        boolean waits = isBusy && nowMs - movedMs < CATCH_UP_MS && next > allowed + 2 * CATCH_UP_MS;
        if (next > allowed && !waits) {
            allowed = next;
            movedMs = nowMs;
        }
        return allowed;
    }

    @Override
    public void close() {
        limit.close();
    }
}
