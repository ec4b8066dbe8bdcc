package surecount;

import java.time.Duration;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.internals.ConsumerDelegate;

/**
 * Shortens the time for which a consumer's poll waits for records.
 *
 * <p>Flink's connector commits a group's offsets between polls, and a poll waits up to 10 s. For so long, the offsets
 * would not fit the outputs that the sinks have committed. To wake the consumer is no cure: if the poll has just ended,
 * its next call throws, and the job restarts.
 */
final class ShortPolls {

    /** The audit takes offsets for settled if they stay the same for twice as long. */
    private static final Duration WAIT = Duration.ofMillis(50);

    private ShortPolls() {}

    /** Shortens the polls of a consumer that has not polled yet. */
    static void install(KafkaConsumer<?, ?> consumer) {
        ConsumerDelegate<?, ?> delegate = Internals.get(consumer, "delegate");
        Internals.set(consumer, "delegate", Internals.withArgument(ConsumerDelegate.class, delegate, "poll", WAIT));
    }
}
