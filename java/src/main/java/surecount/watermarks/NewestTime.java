package surecount.watermarks;

import java.io.IOException;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.runtime.execution.Environment;

/**
 * The newest event time of all subtasks, at the end of a job's input. They exchange it through the JobManager.
 *
 * <p>Each subtask of the source tells its own before its last watermark. So whoever has that watermark finds them all.
 */
final class NewestTime implements AggregateFunction<Long, Long, Long> {

    private static final long serialVersionUID = 1L;

    /** Adds a time, which may be {@link PartitionWatermarks#NONE}, and returns the newest so far. */
    static long exchange(Environment task, String name, long newestMs) throws IOException {
        return task.getGlobalAggregateManager().updateGlobalAggregate(name + " newest", newestMs, new NewestTime());
    }

    @Override
    public Long createAccumulator() {
        return PartitionWatermarks.NONE;
    }

    @Override
    public Long add(Long told, Long newest) {
        return Math.max(told, newest);
    }

    @Override
    public Long getResult(Long newest) {
        return newest;
    }

    @Override
    public Long merge(Long first, Long second) {
        return Math.max(first, second);
    }
}
