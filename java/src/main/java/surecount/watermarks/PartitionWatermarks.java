package surecount.watermarks;

import java.io.Serializable;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import surecount.records.DecodedRows;

/**
 * Proposes the watermark of a subtask from the event times of its partitions. {@link SubtaskWatermark} decides. Times
 * are in ms since 1970, or {@link #NONE}.
 *
 * <ul>
 *   <li>The watermark of a partition is its newest event time, less {@code behindMs}. The proposal is the lowest of all
 *       partitions that are not silent. There is none while one of these has none.
 *   <li>An event time up to {@code aheadMs} in the future counts as the present time. A later one counts when the clock
 *       reaches it ({@link FutureTimes}). If it is lone, it is ignored, unless no event time has counted by then.
 *   <li>A partition is silent after {@code idleAfterMs} without event times, from the arrival of its last record.
 *       Only ticks during which Kafka answers count, so neither a blocked thread nor an unreachable broker makes a
 *       partition silent.
 *   <li>A subtask without partitions is silent after {@link #UNASSIGNED_MS}, or after {@code idleAfterMs} if that is
 *       shorter. If there are more subtasks than partitions, the others do not wait for it after each start.
 *   <li>While all partitions are silent, the proposal is the highest of them. The clock advances it from the newest
 *       event time ({@link Clock}), so that the last windows close. It never passes the clock.
 * </ul>
 */
public final class PartitionWatermarks {

    public static final long NONE = DecodedRows.NO_TIME;

    /**
     * How the clock advances the watermark: after {@code afterMs} of silence, and {@code behindMs} behind the event
     * time that a new record would have.
     */
    record Clock(long afterMs, long behindMs) implements Serializable {}

    /** The longest time that counts between two ticks. Ticks come every 200 ms. */
    static final long LONGEST_TICK_MS = 400;

    /** Flink assigns partitions as soon as a subtask has registered. */
    static final long UNASSIGNED_MS = 5_000;

    /** In its place after a restore: the snapshot has given a subtask its partitions before it opens. */
    static final long UNASSIGNED_RESTORED_MS = 1_000;

    private final long behindMs;
    private final long idleAfterMs;
    private final long aheadMs;
    private final Clock clock;

    private final Map<TopicPartition, Partition> partitions = new HashMap<>();
    private long newestMs = NONE;
    private long unassignedMs = UNASSIGNED_MS;

    /** The time since the last event time of any partition, or since a partition was announced. */
    private final Silence silence = new Silence();

    private long tickedMs = NONE;
    private long nowMs = NONE;

    /** Measures silence in ticks. The tick in which the silence begins does not count. */
    private static final class Silence {
        private long ms;
        private boolean isNew = true;

        void restart() {
            restart(0);
        }

        /** The silence began {@code agoMs} ago, unless it has begun later. */
        void restart(long agoMs) {
            ms = Math.min(ms, agoMs);
            isNew = true;
        }

        void tick(long passedMs) {
            ms += isNew ? 0 : passedMs;
            isNew = false;
        }
    }

    private final class Partition {
        private long watermark = NONE;
        private final Silence silence = new Silence();
        private final FutureTimes futureTimes = new FutureTimes(aheadMs);
        private final FutureTimes futureNewest = new FutureTimes(aheadMs);
    }

    /**
     * With {@code idleAfterMs} 0, nothing is silent. If {@code clock} is null, only records advance the watermark.
     */
    PartitionWatermarks(long behindMs, long idleAfterMs, long aheadMs, Clock clock) {
        this.behindMs = behindMs;
        this.idleAfterMs = idleAfterMs;
        this.aheadMs = aheadMs;
        this.clock = clock;
    }

    /** Returns the newest event time of all partitions. After a restart, the clock continues from it. */
    long newest() {
        return newestMs;
    }

    /** Restores the newest event time from a snapshot. A subtask that a rescale has added gets {@link #NONE}. */
    void restore(long newestMs) {
        unassignedMs = UNASSIGNED_RESTORED_MS;
        this.newestMs = Math.max(this.newestMs, newestMs);
    }

    private Partition of(TopicPartition partition) {
        return partitions.computeIfAbsent(partition, key -> {
            silence.restart();
            return new Partition();
        });
    }

    /** Notes the event times of records that have just arrived. */
    void observe(TopicPartition partition, long timeMs, long newestMs, long nowMs) {
        observe(partition, timeMs, newestMs, nowMs, 0);
    }

    /**
     * Notes the event times of records: the one for the partition's watermark, and the newest. Either may be NONE. The
     * last record has waited {@code waitedMs} since its arrival, for the end of its batch and for Python.
     */
    public void observe(TopicPartition partition, long timeMs, long newestMs, long nowMs, long waitedMs) {
        // However long it has waited, a partition that shows an event time must wake, to count with its own watermark.
        long silentMs = Math.min(waitedMs, idleAfterMs / 2);
        this.nowMs = nowMs;
        Partition found = of(partition);
        if (counts(timeMs, nowMs)) {
            found.watermark = Math.max(found.watermark, Math.min(timeMs, nowMs) - behindMs);
            found.silence.restart(silentMs);
            silence.restart(silentMs);
        } else if (timeMs != NONE) {
            found.futureTimes.add(timeMs, nowMs);
        }
        if (counts(newestMs, nowMs)) {
            this.newestMs = Math.max(this.newestMs, Math.min(newestMs, nowMs));
            silence.restart(silentMs);
        } else if (newestMs != NONE) {
            found.futureNewest.add(newestMs, nowMs);
        }
    }

    /** Counts the event times that the clock has reached. Their partition stays silent: it holds no other back. */
    private void countReached(Partition partition, boolean withLone) {
        long timeMs = partition.futureTimes.takeReached(nowMs, withLone);
        if (timeMs != NONE) {
            partition.watermark = Math.max(partition.watermark, timeMs - behindMs);
        }
        long reachedMs = partition.futureNewest.takeReached(nowMs, withLone);
        if (reachedMs > newestMs) {
            newestMs = reachedMs;
            silence.restart();
        }
    }

    private boolean counts(long timeMs, long nowMs) {
        return timeMs != NONE && timeMs <= nowMs + aheadMs;
    }

    /** Notes that time has passed, and returns how much counts. {@code isFetching}: Kafka answered meanwhile. */
    public long tick(long nowMs, boolean isFetching) {
        long between = tickedMs == NONE ? 0 : Math.max(0, Math.min(nowMs - tickedMs, LONGEST_TICK_MS));
        this.nowMs = nowMs;
        tickedMs = nowMs;
        // A subtask without partitions has no consumer.
        long passed = isFetching || partitions.isEmpty() ? between : 0;
        silence.tick(passed);
        partitions.values().forEach(partition -> partition.silence.tick(passed));
        boolean withLone = newestMs == NONE;
        partitions.values().forEach(partition -> countReached(partition, withLone));
        return passed;
    }

    /** Returns the watermark that would hold if the silent partitions had no unread records. It may decrease. */
    long proposal() {
        if (!isSilent()) {
            return isEmpty() ? NONE : lowestWithout(silent());
        }
        return partitions.values().stream().mapToLong(partition -> partition.watermark).reduce(byClock(), Math::max);
    }

    /** Returns the lowest watermark of all other partitions, or {@code Long.MAX_VALUE} if there is no other. */
    long lowestWithout(Set<TopicPartition> ignored) {
        long lowest = Long.MAX_VALUE;
        for (var entry : partitions.entrySet()) {
            if (!ignored.contains(entry.getKey())) {
                lowest = Math.min(lowest, entry.getValue().watermark);
            }
        }
        return lowest;
    }

    private long byClock() {
        if (clock == null || newestMs == NONE || silence.ms < clock.afterMs()) {
            return NONE;
        }
        return Math.min(newestMs + silence.ms - clock.behindMs(), nowMs);
    }

    boolean isEmpty() {
        return partitions.isEmpty();
    }

    /** Returns whether the subtask is silent: it has no partitions, or all are silent. */
    public boolean isSilent() {
        if (isEmpty()) {
            return idleAfterMs > 0 && silence.ms >= Math.min(idleAfterMs, unassignedMs);
        }
        return partitions.keySet().stream().allMatch(this::isSilent);
    }

    boolean isSilent(TopicPartition partition) {
        Partition found = partitions.get(partition);
        return found != null && idleAfterMs > 0 && found.silence.ms >= idleAfterMs;
    }

    /** Returns the silent partitions, as a new set. */
    Set<TopicPartition> silent() {
        Set<TopicPartition> silent = new HashSet<>(partitions.keySet());
        silent.removeIf(partition -> !isSilent(partition));
        return silent;
    }

    /** Returns how far a partition's event times are ahead of the clock, while some wait for it. Otherwise returns 0. */
    long leadMs(TopicPartition partition) {
        Partition found = partitions.get(partition);
        return found == null ? 0 : found.futureTimes.leadMs(newestMs == NONE);
    }

    /** Returns the watermark of a partition. */
    long watermark(TopicPartition partition) {
        Partition found = partitions.get(partition);
        return found == null ? NONE : found.watermark;
    }
}
