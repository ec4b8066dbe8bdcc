package surecount.watermarks;

import java.io.Serializable;
import org.apache.flink.runtime.execution.Environment;

/** Settings for the watermarks of a source. {@link Decoded} applies them. */
public final class Watermarks implements Serializable {

    private static final long serialVersionUID = 1L;

    private final long behindMs;
    private final long idleAfterMs;
    private final long aheadMs;
    private final PartitionWatermarks.Clock clock;
    private final String clientIdPrefix;
    private int buckets;

    /**
     * See {@link PartitionWatermarks}. With {@code clockAfterMs} 0, the clock never advances the watermark. {@code
     * clientIdPrefix} is the source's property {@code client.id.prefix}.
     */
    public Watermarks(
            long behindMs,
            long idleAfterMs,
            long aheadMs,
            long clockAfterMs,
            long clockBehindMs,
            String clientIdPrefix) {
        this.behindMs = behindMs;
        this.idleAfterMs = idleAfterMs;
        this.aheadMs = aheadMs;
        this.clock = clockAfterMs == 0 ? null : new PartitionWatermarks.Clock(clockAfterMs, clockBehindMs);
        this.clientIdPrefix = clientIdPrefix;
    }

    /**
     * Makes each subtask tell this many buckets, before anything else, the newest event time of the snapshot that it
     * starts from: int64, little-endian. Returns this object.
     */
    public Watermarks tellingNewestTo(int buckets) {
        this.buckets = buckets;
        return this;
    }

    /** Returns the same settings without the clock, under another name for {@link Peers}. */
    Watermarks withoutClock() {
        return new Watermarks(behindMs, idleAfterMs, aheadMs, 0, 0, clientIdPrefix + ".ids");
    }

    int buckets() {
        return buckets;
    }

    public PartitionWatermarks start() {
        return new PartitionWatermarks(behindMs, idleAfterMs, aheadMs, clock);
    }

    /** Returns the other subtasks of the source. If no partition can become silent, none needs to know of them. */
    public Peers peers(Environment task) {
        int parallelism = idleAfterMs == 0 ? 1 : task.getTaskInfo().getNumberOfParallelSubtasks();
        int subtask = task.getTaskInfo().getIndexOfThisSubtask();
        return new Peers(task.getGlobalAggregateManager(), clientIdPrefix, subtask, parallelism);
    }

    public long idleAfterMs() {
        return idleAfterMs;
    }

    /** Returns the client id that Flink's Kafka source gives the consumer of a subtask. */
    public String clientId(int subtask) {
        return clientIdPrefix + "-" + subtask;
    }
}
