package surecount.watermarks;

import static surecount.watermarks.PartitionWatermarks.NONE;

import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import surecount.source.Progress;

/**
 * The watermark of a subtask. It passes a silent partition only if that partition is <em>idle</em>: it has no unread
 * records.
 *
 * <p>The watermark is the lowest of all partitions, or higher after a <em>check</em>:
 *
 * <ol>
 *   <li>Take the watermark that would hold without the silent partitions. If all are silent, take that of the other
 *       subtasks ({@link Peers}).
 *   <li>Then ask Kafka where the silent partitions end.
 *   <li>Wait until each is decoded up to there. One that shows an event time meanwhile counts with its own watermark.
 * </ol>
 *
 * <p>So the watermark never passes a record that was in Kafka when the watermark was proposed, unless its own partition
 * has come further. It never decreases.
 */
public final class SubtaskWatermark {

    /** The time between two checks while all partitions are silent. */
    static final long SILENT_MS = 1_000;

    /**
     * How long a check waits before it asks Kafka, if the watermark would jump. A producer without transactions that
     * sends a backlog does not reach all partitions at the same moment.
     */
    static final long BEFORE_JUMP_MS = 1_000;

    private final PartitionWatermarks partitions;
    private final Progress progress;
    private final Peers peers;
    private final long jumpMs;

    private long watermark = NONE;
    private Check check;
    private long ticks;
    private long checkedTick = Long.MIN_VALUE / 2;

    /** {@code ends} is empty until {@code askTick}. Partitions that wake leave {@code silent}. */
    private record Check(
            long proposal,
            Set<TopicPartition> silent,
            long askTick,
            Map<TopicPartition, CompletableFuture<Long>> ends) {}

    /** A step of more than {@code jumpMs} is a jump. */
    public SubtaskWatermark(PartitionWatermarks partitions, Progress progress, Peers peers, long jumpMs) {
        this.partitions = partitions;
        this.progress = progress;
        this.peers = peers;
        this.jumpMs = jumpMs;
    }

    /** Starts or continues a check. Call it every {@link Decoded#TICK_MS}. */
    public void tick() {
        ticks++;
        finishCheck();
        boolean isSilent = partitions.isSilent();
        long proposal = peers.exchange(isSilent, partitions.proposal());
        boolean isDue = !isSilent || ticks - checkedTick >= SILENT_MS / Decoded.TICK_MS;
        if (check == null && isDue && proposal > current() && !partitions.silent().isEmpty()) {
            long waitMs = proposal - jumpMs > watermark ? BEFORE_JUMP_MS : 0;
            check = new Check(proposal, partitions.silent(), ticks + waitMs / Decoded.TICK_MS, new HashMap<>());
            checkedTick = ticks;
        }
        if (check != null && ticks == check.askTick()) {
            check.ends().putAll(progress.ends(check.silent()));
        }
    }

    /** Returns the present watermark. Call it after each batch, so that it sees every partition that wakes. */
    public long current() {
        finishCheck();
        watermark = Math.max(watermark, partitions.isEmpty() ? NONE : partitions.lowestWithout(Set.of()));
        return watermark;
    }

    /** Returns whether a partition is silent, and has no records that are known to be unread. */
    boolean isIdle(TopicPartition partition) {
        boolean isAsked = check != null && check.ends().containsKey(partition);
        return partitions.isSilent(partition) && !(isAsked && isAnswered(partition) && !isRead(partition));
    }

    private void finishCheck() {
        if (check == null) {
            return;
        }
        check.silent().removeIf(partition -> !partitions.isSilent(partition));
        if (check.silent().stream().allMatch(this::isRead)) {
            watermark = Math.max(watermark, Math.min(check.proposal(), partitions.lowestWithout(check.silent())));
            check = null;
        } else if (check.ends().values().stream().anyMatch(CompletableFuture::isCompletedExceptionally)) {
            check = null; // The next check asks again.
        }
    }

    private boolean isAnswered(TopicPartition partition) {
        CompletableFuture<Long> end = check.ends().get(partition);
        return end != null && end.isDone() && !end.isCompletedExceptionally();
    }

    private boolean isRead(TopicPartition partition) {
        return isAnswered(partition) && progress.hasReached(partition, check.ends().get(partition).join());
    }
}
