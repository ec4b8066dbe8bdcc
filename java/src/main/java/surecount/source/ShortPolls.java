package surecount.source;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.internals.ConsumerDelegate;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import surecount.base.Internals;

/**
 * Shortens the time for which a consumer's poll waits for records. Only the consumer's thread uses it.
 *
 * <p>Flink's connector commits a group's offsets between polls, and a poll waits up to 10 s. For so long, the offsets
 * would not fit the outputs that the sinks have committed. To wake the consumer is no cure: if the poll has just ended,
 * its next call throws, and the job restarts.
 *
 * <p>Each poll has a cost. So they are short only while the group lacks an offset that the consumer has reached.
 */
final class ShortPolls {

    /** The audit takes offsets for settled if they stay the same for twice as long. */
    static final Duration SHORT = Duration.ofMillis(50);

    static final Duration IN_SILENCE = Duration.ofSeconds(1);

    private final Map<TopicPartition, Long> uncommitted = new HashMap<>();

    /** Shortens the polls of a consumer that has not polled yet. {@code shown} gets the records of each. */
    @SuppressWarnings("unchecked")
    void install(KafkaConsumer<?, ?> consumer, Consumer<ConsumerRecords<byte[], byte[]>> shown) {
        ConsumerDelegate<?, ?> delegate = Internals.get(consumer, "delegate");
        long beganNs = System.nanoTime();
        SilentFetches fetches = SilentFetches.of(consumer);
        StalledPartitions stalls = StalledPartitions.of(consumer);
        Supplier<Duration> longest = () -> {
            fetches.set(uncommitted.isEmpty(), stalls.waitMs());
            return longest();
        };
        var timed = Internals.withArgument(ConsumerDelegate.class, delegate, "poll", longest, records -> {
            polled(records);
            stalls.polled(((ConsumerRecords<?, ?>) records).nextOffsets().keySet(), (System.nanoTime() - beganNs) / 1_000_000);
            shown.accept((ConsumerRecords<byte[], byte[]>) records);
        });
        Internals.set(consumer, "delegate", timed);
    }

    Duration longest() {
        return uncommitted.isEmpty() ? IN_SILENCE : SHORT;
    }

    void reached(TopicPartition partition, long offset) {
        uncommitted.put(partition, offset);
    }

    void committed(Map<TopicPartition, OffsetAndMetadata> offsets) {
        offsets.forEach((partition, committed) ->
                uncommitted.computeIfPresent(partition, (any, reached) -> reached > committed.offset() ? reached : null));
    }

    private void polled(Object records) {
        ((ConsumerRecords<?, ?>) records).nextOffsets().forEach((partition, next) -> reached(partition, next.offset()));
    }
}
