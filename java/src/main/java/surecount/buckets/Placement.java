package surecount.buckets;

import java.util.List;
import java.util.stream.IntStream;
import org.apache.flink.api.common.TaskInfo;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.state.OperatorStateStore;
import org.apache.flink.api.common.typeutils.base.LongSerializer;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.StateInitializationContext;
import org.apache.flink.types.Row;
import surecount.snapshots.Start;

/**
 * Gives each bucket its Flink key, which decides its subtask. {@code surecount/engine/state/placement.py} chooses the
 * keys.
 *
 * <p>State is stored by key. Under another placement, a job would find none, and count from nothing. So snapshots of the
 * even placement have a mark: a broadcast state, which each subtask gets at any parallelism. It has the number of buckets,
 * since these keys change with it. Up to 0.5.0, it is empty.
 */
public final class Placement implements KeySelector<Row, Row> {

    private static final long serialVersionUID = 1L;

    /** The name in existing snapshots. */
    private static final String MARK = "even placement";

    private static final long BUCKETS = 0;

    private final int[] keys;
    private final boolean isEven;

    /** {@code keys} has the key of each bucket. */
    public Placement(List<Integer> keys, boolean isEven) {
        this.keys = keys.stream().mapToInt(Integer::intValue).toArray();
        this.isEven = isEven;
    }

    int keyOf(int bucket) {
        return keys[bucket];
    }

    /** Returns the buckets of a subtask. */
    int[] bucketsOf(TaskInfo task) {
        int keyGroups = task.getMaxNumberOfParallelSubtasks();
        int subtasks = task.getNumberOfParallelSubtasks();
        return IntStream.range(0, keys.length)
                .filter(bucket -> task.getIndexOfThisSubtask()
                        == KeyGroupRangeAssignment.assignKeyToParallelOperator(Row.of(keys[bucket]), keyGroups, subtasks))
                .toArray();
    }

    /** Returns the key of a row that begins with its bucket, in the form that PyFlink's keys have. */
    @Override
    public Row getKey(Row piece) {
        return Row.of(keyOf((Integer) piece.getField(0)));
    }

    /** Marks the snapshots of an operator. Ends the job without a restart if it is restored under another placement. */
    void keep(StateInitializationContext context) throws Exception {
        OperatorStateStore store = context.getOperatorStateStore();
        boolean wasEven = store.getRegisteredBroadcastStateNames().contains(MARK);
        if (context.isRestored() && wasEven != isEven) {
            throw Start.refusal(String.format(
                    "the snapshot has the placement \"%1$s\" and the job \"%2$s\", so the job would not find its state:"
                            + " set state.placement = \"%1$s\" in the pipeline, and start it from the same snapshot",
                    name(wasEven), name(isEven)));
        }
        if (isEven) {
            var mark = store.getBroadcastState(
                    new MapStateDescriptor<>(MARK, LongSerializer.INSTANCE, LongSerializer.INSTANCE));
            if (mark.contains(BUCKETS) && mark.get(BUCKETS) != keys.length) {
                throw Start.refusal(String.format(
                        "the snapshot has %1$d buckets and the job %2$d, so the job would not find its state: set"
                                + " state.buckets = %1$d in the pipeline, and start it from the same snapshot",
                        mark.get(BUCKETS), keys.length));
            }
            mark.put(BUCKETS, (long) keys.length);
        }
    }

    private static String name(boolean isEven) {
        return isEven ? "even" : "hashed";
    }
}
