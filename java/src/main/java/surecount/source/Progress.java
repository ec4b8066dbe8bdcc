package surecount.source;

import java.util.ArrayDeque;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.ListOffsetsResult;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.IsolationLevel;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;

/**
 * Knows up to which offset a subtask has decoded each of its partitions, and when those records arrived. It asks Kafka
 * where the partitions end.
 *
 * <p>The source notes each record batch that it emits. {@code Decoded} notes how many have come back from Python, which
 * keeps their order. Both are chained in one task, and find this object by its thread.
 */
public final class Progress {

    /** Asks for the end offsets of partitions, and returns at once. */
    public interface Ends extends Function<Collection<TopicPartition>, Map<TopicPartition, CompletableFuture<Long>>> {}

    private record Emitted(TopicPartition partition, long next, long atMs) {}

    private static final ThreadLocal<Progress> OF_TASK = new ThreadLocal<>();

    private final Ends ends;
    private final Queue<Emitted> inFlight = new ArrayDeque<>();
    private final Map<TopicPartition, Long> decoded = new ConcurrentHashMap<>();
    private final Map<TopicPartition, Long> arrivedMs = new HashMap<>();
    private final CompletableFuture<Void> ended = new CompletableFuture<>();

    private BooleanSupplier mayEnd = () -> true;
    private boolean isExhausted;

    /** The time that has counted as silence since the start. Arrivals are noted on this clock. */
    private long countedMs;

    private Progress(Ends ends) {
        this.ends = ends;
    }

    /** Creates the object of the calling task. */
    public static Progress begin(Ends ends) {
        OF_TASK.set(new Progress(ends));
        return OF_TASK.get();
    }

    /** Returns the object of the calling task. Throws IllegalStateException if the task has no source. */
    public static Progress ofTask() {
        Progress progress = OF_TASK.get();
        if (progress == null) {
            throw new IllegalStateException(
                    "source and decoding are not in one task: surecount needs pipeline.operator-chaining.enabled");
        }
        return progress;
    }

    /**
     * Asks for high watermarks, not for last stable offsets. The records of an open transaction thus count as unread: its
     * commit reaches the partitions one by one.
     */
    static Map<TopicPartition, CompletableFuture<Long>> ask(Admin admin, Collection<TopicPartition> partitions) {
        Map<TopicPartition, OffsetSpec> latest = new HashMap<>();
        partitions.forEach(partition -> latest.put(partition, OffsetSpec.latest()));
        ListOffsetsResult result = admin.listOffsets(latest, new ListOffsetsOptions(IsolationLevel.READ_UNCOMMITTED));
        Map<TopicPartition, CompletableFuture<Long>> answers = new HashMap<>();
        for (TopicPartition partition : partitions) {
            var end = result.partitionResult(partition).thenApply(ListOffsetsResult.ListOffsetsResultInfo::offset);
            answers.put(partition, end.toCompletionStage().toCompletableFuture());
        }
        return answers;
    }

    public Map<TopicPartition, CompletableFuture<Long>> ends(Collection<TopicPartition> partitions) {
        return ends.apply(partitions);
    }

    /** Notes the offset at which the consumer starts. Only this method may be called by the consumer's thread. */
    public void startsAt(TopicPartition partition, long offset) {
        decoded.merge(partition, offset, Math::max);
    }

    /** Notes an emitted record batch. {@code next} is the offset after it, or -1 for an announcement. */
    public void emitted(TopicPartition partition, long next) {
        inFlight.add(new Emitted(partition, next, countedMs));
    }

    /** Notes that the oldest {@code count} record batches in flight are decoded. */
    public void decoded(int count) {
        for (int i = 0; i < count; i++) {
            Emitted emitted = inFlight.remove();
            decoded.merge(emitted.partition(), emitted.next(), Math::max);
            arrivedMs.put(emitted.partition(), emitted.atMs());
        }
    }

    /** Notes that time has passed, as {@code PartitionWatermarks.tick} has counted it. */
    public void pass(long ms) {
        countedMs += ms;
    }

    /** Returns how long ago the source emitted the last decoded record batch of a partition. */
    public long sinceArrivalMs(TopicPartition partition) {
        return countedMs - arrivedMs.getOrDefault(partition, countedMs);
    }

    /** Unless this holds when a bounded input has no more records, it ends only at {@link #end}. */
    public void endOnlyIf(BooleanSupplier mayEnd) {
        this.mayEnd = mayEnd;
    }

    /** Notes that the input has no more records. It ends when the returned future is done. */
    CompletableFuture<Void> exhausted() {
        isExhausted = true;
        if (mayEnd.getAsBoolean()) {
            end();
        }
        return ended;
    }

    public boolean hasDecodedAll() {
        return inFlight.isEmpty();
    }

    /** Returns whether the input has no more records, and all are decoded. */
    public boolean waitsToEnd() {
        return isExhausted && hasDecodedAll();
    }

    public void end() {
        ended.complete(null);
    }

    /** Returns whether everything before {@code offset} is decoded. */
    public boolean hasReached(TopicPartition partition, long offset) {
        return decoded.getOrDefault(partition, -1L) >= offset;
    }

    /** Returns whether the subtask was given a partition, also if its announcement is still in flight. */
    public boolean hasPartitions() {
        return !inFlight.isEmpty() || !decoded.isEmpty();
    }
}
