package surecount.source;

import java.util.HashSet;
import java.util.Set;
import java.util.function.DoubleSupplier;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Metric;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.util.FlinkRuntimeException;

/**
 * Notices that Kafka answers a consumer's fetches without the records that it has. Only the consumer's thread uses it.
 *
 * <p>A broker does that if its read from tiered storage outlasts the fetch's wait. The consumer would repeat the same
 * fetch forever, in a job that looks healthy. So its fetches wait longer, and at last the task fails.
 */
final class StalledPartitions {

    /** It must stay below the consumer's {@code request.timeout.ms}, which is 30 s. */
    static final int LONGEST_WAIT_MS = 10_000;

    static final long PATIENCE_MS = 120_000;

    private static final long LOOK_MS = 1_000;

    private final Supplier<Set<TopicPartition>> behind;
    private final DoubleSupplier answers;

    /** The partitions that were behind at the last look, and have got nothing since. */
    private final Set<TopicPartition> unserved = new HashSet<>();

    /** Those of them that had got nothing since the look before, either. */
    private final Set<TopicPartition> stalled = new HashSet<>();

    private double answersAtLook;
    private long lookedMs;
    private long stalledMs;
    private int waitMs;

    /** {@code behind} gives the partitions that are fetched below their ends. {@code answers} counts the fetches. */
    StalledPartitions(Supplier<Set<TopicPartition>> behind, DoubleSupplier answers) {
        this.behind = behind;
        this.answers = answers;
    }

    static StalledPartitions of(KafkaConsumer<?, ?> consumer) {
        Metric fetches = consumer.metrics().values().stream()
                .filter(metric -> Fetches.isTotal(metric.metricName()))
                .findFirst()
                .orElseThrow();
        return new StalledPartitions(() -> behind(consumer), () -> (Double) fetches.metricValue());
    }

    private static Set<TopicPartition> behind(KafkaConsumer<?, ?> consumer) {
        Set<TopicPartition> paused = consumer.paused();
        return consumer.assignment().stream()
                .filter(partition -> !paused.contains(partition) && consumer.currentLag(partition).orElse(0) > 0)
                .collect(Collectors.toSet());
    }

    /** Returns how long fetches have to wait. It is 0 from when the consumer has caught up until the next stall. */
    int waitMs() {
        return waitMs;
    }

    /** Takes the partitions in which a poll has advanced. Throws if a stall has lasted for {@link #PATIENCE_MS}. */
    void polled(Set<TopicPartition> advanced, long nowMs) {
        unserved.removeAll(advanced);
        if (stalled.removeAll(advanced)) {
            stalledMs = 0; // a broker may read only one remote partition for a fetch, so the others take turns
        }
        // While records are buffered, or no broker answers, partitions wait for other reasons.
        if (advanced.isEmpty() && nowMs - lookedMs >= LOOK_MS && answers.getAsDouble() != answersAtLook) {
            look(nowMs);
        }
    }

    private void look(long nowMs) {
        // An outage or backpressure may lie between two looks. Only the time of one fetch counts.
        long passedMs = Math.min(nowMs - lookedMs, waitMs + 2 * LOOK_MS);
        lookedMs = nowMs;
        answersAtLook = answers.getAsDouble();

        Set<TopicPartition> behindNow = behind.get();
        stalled.clear();
        stalled.addAll(unserved);
        stalled.retainAll(behindNow);
        unserved.clear();
        unserved.addAll(behindNow);

        stalledMs = stalled.isEmpty() ? 0 : stalledMs + passedMs;
        waitMs = behindNow.isEmpty() ? 0 : (int) Math.min(Math.max(stalledMs, waitMs), LONGEST_WAIT_MS);
        if (stalledMs >= PATIENCE_MS) {
            throw new FlinkRuntimeException("Kafka has records in " + stalled + ", but has sent none of them for "
                    + PATIENCE_MS / 1_000 + " s; if they are in tiered storage, check the brokers' remote store and"
                    + " their remote.fetch.max.wait.ms");
        }
    }
}
