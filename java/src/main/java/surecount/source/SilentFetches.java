package surecount.source;

import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import surecount.base.Internals;

/**
 * Lets a consumer's fetches wait longer while they bring nothing. Only the consumer's thread uses it.
 *
 * <p>A consumer that gathers its fetches waits a short time for many bytes. In silence it waits longer, so that it asks
 * less often. Any consumer waits longer for {@link StalledPartitions}. Both wait only for the first byte, so no record
 * comes later.
 */
final class SilentFetches {

    /** Closing a consumer may wait for its fetch. */
    static final int WAIT_MS = 1_000;

    private final Object config;
    private final int minBytes;
    private final int maxWaitMs;
    private int presentWaitMs;

    /** Takes Kafka's {@code FetchConfig}. */
    SilentFetches(Object config) {
        this.config = config;
        minBytes = Internals.get(config, "minBytes");
        maxWaitMs = Internals.get(config, "maxWaitMs");
        presentWaitMs = maxWaitMs;
    }

    static SilentFetches of(KafkaConsumer<?, ?> consumer) {
        return new SilentFetches(Internals.at(consumer, "delegate.fetcher.fetchCollector.fetchConfig"));
    }

    /** Applies to the next fetch that is sent. It waits for at least {@code neededMs}. */
    void set(boolean isSilent, int neededMs) {
        int usualMs = isSilent && minBytes > 1 ? Math.max(maxWaitMs, WAIT_MS) : maxWaitMs;
        int waitMs = Math.max(usualMs, neededMs);
        if (waitMs == presentWaitMs) {
            return;
        }
        presentWaitMs = waitMs;
        Internals.set(config, "minBytes", waitMs > maxWaitMs ? 1 : minBytes);
        Internals.set(config, "maxWaitMs", waitMs);
    }
}
