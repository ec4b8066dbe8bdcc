package surecount.source;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.MetricName;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.metrics.KafkaMetric;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.metrics.MetricsReporter;

/**
 * Tells {@code Decoded} whether Kafka answers the fetches of a consumer. A partition without records is idle only if
 * its broker answers.
 *
 * <p>Kafka's consumer creates an instance for its property {@code metric.reporters}, and passes it its metrics. An idle
 * consumer gets an empty answer at least once a second.
 */
public final class Fetches implements MetricsReporter {

    /** How long the last answer to a consumer counts. */
    static final long FRESH_MS = 5_000;

    private static final String GROUP = "consumer-fetch-manager-metrics";
    private static final String TOTAL = "fetch-total";
    private static final String CLIENT = "client-id";

    /** Answers to the consumers of this process, by client id. */
    private static final Map<String, Answers> BY_CLIENT = new ConcurrentHashMap<>();

    private static final class Answers {
        private final KafkaMetric total;
        private double last;
        private long changedMs = Long.MIN_VALUE;

        Answers(KafkaMetric total) {
            this.total = total;
        }

        synchronized boolean areFresh(long nowMs) {
            double now = (Double) total.metricValue();
            if (now != last) {
                last = now;
                changedMs = nowMs;
            }
            return changedMs != Long.MIN_VALUE && nowMs - changedMs < FRESH_MS;
        }
    }

    private Answers own;

    /**
     * Returns whether a fetch of the consumer was answered within {@link #FRESH_MS}. It compares counts between calls,
     * so call it more often than that. False for an unknown consumer.
     */
    public static boolean isFetching(String clientId, long nowMs) {
        Answers found = BY_CLIENT.get(clientId);
        return found != null && found.areFresh(nowMs);
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public void init(List<KafkaMetric> metrics) {
        metrics.forEach(this::metricChange);
    }

    @Override
    public void metricChange(KafkaMetric metric) {
        MetricName name = metric.metricName();
        if (isTotal(name)) {
            own = new Answers(metric);
            BY_CLIENT.put(name.tags().get(CLIENT), own);
        }
    }

    /** Returns whether a metric counts the answered fetches of a consumer. */
    static boolean isTotal(MetricName name) {
        return name.name().equals(TOTAL) && name.group().equals(GROUP) && name.tags().keySet().equals(Set.of(CLIENT));
    }

    @Override
    public void metricRemoval(KafkaMetric metric) {}

    /** Removes only its own entry: a restarted task may create its consumer before the old one is closed. */
    @Override
    public void close() {
        // An admin client has no entry. In the JobManager, it may be closed after the job's class loader: if this method
        // had to load a class, it would throw, and the client would stay open.
        if (own != null) {
            BY_CLIENT.values().removeIf(answers -> answers == own);
        }
    }
}
