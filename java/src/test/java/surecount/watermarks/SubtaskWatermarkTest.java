package surecount.watermarks;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static surecount.watermarks.PartitionWatermarks.NONE;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.runtime.taskexecutor.GlobalAggregateManager;
import org.junit.jupiter.api.Test;
import surecount.source.Progress;

/** Subtasks with two partitions each read a Kafka that is made of lists of event times. */
class SubtaskWatermarkTest {

    private static final long IDLE_AFTER = 2_000;
    private static final long HOUR = 3_600_000;
    private static final long SETTLED = 10_000;

    private final List<Subtask> subtasks = new ArrayList<>();
    private final List<List<Long>> kafka = new ArrayList<>();
    private boolean isKafkaDown;
    private long nowMs = 1_000_000 * HOUR;

    static final class JobManager implements GlobalAggregateManager {
        private Object accumulator;

        @Override
        @SuppressWarnings("unchecked")
        public synchronized <I, A, O> O updateGlobalAggregate(String name, Object value, AggregateFunction<I, A, O> function) {
            accumulator = function.add((I) value, accumulator == null ? function.createAccumulator() : (A) accumulator);
            return function.getResult((A) accumulator);
        }
    }

    private final class Subtask {
        final PartitionWatermarks partitions = new PartitionWatermarks(0, IDLE_AFTER, 0, null);
        final Map<Integer, Integer> positions = new HashMap<>();
        final Progress progress = Progress.begin(asked -> {
            Map<TopicPartition, CompletableFuture<Long>> ends = new HashMap<>();
            asked.forEach(of -> ends.put(of, end(of.partition())));
            return ends;
        });
        final Peers peers;
        final SubtaskWatermark watermark;

        Subtask(JobManager jobManager, int number, int parallelism) {
            peers = new Peers(jobManager, "source", number, parallelism);
            watermark = new SubtaskWatermark(partitions, progress, peers, IDLE_AFTER);
            for (int partition : List.of(2 * number, 2 * number + 1)) {
                kafka.add(new ArrayList<>());
                progress.startsAt(of(partition), 0);
                partitions.observe(of(partition), NONE, NONE, nowMs);
            }
        }
    }

    private static TopicPartition of(int partition) {
        return new TopicPartition("t", partition);
    }

    private CompletableFuture<Long> end(int partition) {
        return isKafkaDown
                ? CompletableFuture.failedFuture(new IllegalStateException("no leader"))
                : CompletableFuture.completedFuture((long) kafka.get(partition).size());
    }

    /** Starts subtasks, and waits until all are silent. */
    private void start(int parallelism) {
        subtasks.clear();
        kafka.clear();
        JobManager jobManager = new JobManager();
        for (int number = 0; number < parallelism; number++) {
            subtasks.add(new Subtask(jobManager, number, parallelism));
        }
        pass(SETTLED);
    }

    private void pass(long ms) {
        for (long end = nowMs + ms; nowMs < end; ) {
            nowMs += Decoded.TICK_MS;
            for (Subtask subtask : subtasks) {
                subtask.partitions.tick(nowMs, true);
                subtask.watermark.tick();
                subtask.peers.call();
            }
        }
    }

    /** Reads the next record of a partition, if there is one, and returns its event time. */
    private long read(int partition) {
        Subtask subtask = subtasks.get(partition / 2);
        int position = subtask.positions.getOrDefault(partition, 0);
        if (position == kafka.get(partition).size()) {
            return NONE;
        }
        long time = kafka.get(partition).get(position);
        subtask.positions.put(partition, position + 1);
        subtask.progress.emitted(of(partition), position + 1);
        subtask.progress.decoded(1);
        subtask.partitions.observe(of(partition), time, time, nowMs);
        subtask.watermark.current();
        return time;
    }

    /** Returns the lowest watermark of the subtasks, as Flink does. */
    private long watermark() {
        return subtasks.stream().mapToLong(subtask -> subtask.watermark.current()).min().orElseThrow();
    }

    @Test
    void theFirstPartitionThatWakesWaitsForTheUnreadRecordsOfAnotherSubtask() {
        start(2);
        kafka.get(0).add(24 * HOUR);
        kafka.get(3).addAll(List.of(HOUR, 23 * HOUR));
        read(0);
        pass(SETTLED);
        assertEquals(NONE, watermark());
        assertTrue(subtasks.get(1).watermark.isIdle(of(2)));
        assertFalse(subtasks.get(1).watermark.isIdle(of(3)));
        read(3);
        pass(SETTLED);
        assertEquals(HOUR, watermark());
        read(3);
        pass(SETTLED);
        assertEquals(24 * HOUR, watermark());
    }

    @Test
    void aPartitionWithAnEndlessBacklogOfRejectsDoesNotHoldTheWatermark() {
        start(1);
        kafka.get(0).add(HOUR);
        kafka.get(1).addAll(List.of(NONE, NONE, NONE));
        read(0);
        for (int i = 0; i < 20; i++) {
            kafka.get(1).add(NONE);
            read(1);
            pass(Decoded.TICK_MS);
        }
        assertEquals(HOUR, watermark());
    }

    @Test
    void theWatermarkWaitsWhileKafkaCannotSayWhereAPartitionEnds() {
        start(1);
        isKafkaDown = true;
        kafka.get(0).add(HOUR);
        read(0);
        pass(SETTLED);
        assertEquals(NONE, watermark());
        isKafkaDown = false;
        pass(SETTLED);
        assertEquals(HOUR, watermark());
    }

    @Test
    void aJumpWaitsForAProducerThatReachesThePartitionsOneByOne() {
        start(1);
        kafka.get(0).add(24 * HOUR);
        read(0);
        pass(SubtaskWatermark.BEFORE_JUMP_MS - Decoded.TICK_MS);
        kafka.get(1).add(HOUR);
        pass(SETTLED);
        assertEquals(NONE, watermark());
    }

    @Test
    void recordBatchesInFlightAreUnread() {
        Progress progress = Progress.begin(asked -> Map.of());
        progress.emitted(of(0), -1);
        progress.emitted(of(0), 7);
        progress.decoded(1);
        assertFalse(progress.hasReached(of(0), 7));
        progress.decoded(1);
        assertTrue(progress.hasReached(of(0), 7));
    }

    @Test
    void orderedRecordsAreNeverLateHoweverTheyAreRead() {
        for (int seed = 0; seed < 200; seed++) {
            Random random = new Random(seed);
            start(1 + random.nextInt(3));
            long time = 0;
            for (int step = 0; step < 300; step++) {
                int partition = random.nextInt(kafka.size());
                switch (random.nextInt(3)) {
                    case 0 -> kafka.get(partition).add(time += 1 + random.nextInt(2) * HOUR);
                    case 1 -> pass(random.nextInt(5) == 0 ? 3 * IDLE_AFTER : Decoded.TICK_MS);
                    default -> {
                        long watermark = watermark();
                        for (int i = random.nextInt(4); i > 0; i--) {
                            long read = read(partition);
                            assertTrue(read == NONE || read > watermark, "seed " + seed);
                        }
                    }
                }
            }
            for (int partition = 0; partition < kafka.size(); partition++) {
                while (read(partition) != NONE) {
                    pass(Decoded.TICK_MS);
                }
            }
            pass(SETTLED);
            assertEquals(time, watermark(), "seed " + seed);
        }
    }
}
