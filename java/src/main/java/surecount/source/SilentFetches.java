package surecount.source;

import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import surecount.Internals;

/**
 * Lets a consumer that gathers its fetches ask less often in silence. Only the consumer's thread uses it.
 *
 * <p>Such a consumer waits a short time for many bytes. In silence it waits longer, but only for the first byte. So no
 * record comes later.
 */
final class SilentFetches {

    /** Closing a consumer may wait for its fetch. */
    static final int WAIT_MS = 1_000;

    private final Object config;
    private final int minBytes;
    private final int maxWaitMs;
    private boolean isSilent;

    /** Takes Kafka's {@code FetchConfig}. */
    SilentFetches(Object config) {
        this.config = config;
        minBytes = Internals.get(config, "minBytes");
        maxWaitMs = Internals.get(config, "maxWaitMs");
    }

    static SilentFetches of(KafkaConsumer<?, ?> consumer) {
        return new SilentFetches(Internals.at(consumer, "delegate.fetcher.fetchCollector.fetchConfig"));
    }

    /** Applies to the next fetch that is sent. */
    void setSilent(boolean isSilent) {
        if (isSilent == this.isSilent || minBytes <= 1 || maxWaitMs >= WAIT_MS) {
            return;
        }
        this.isSilent = isSilent;
        Internals.set(config, "minBytes", isSilent ? 1 : minBytes);
        Internals.set(config, "maxWaitMs", isSilent ? WAIT_MS : maxWaitMs);
    }
}
