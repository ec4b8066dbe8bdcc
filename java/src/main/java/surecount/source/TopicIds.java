package surecount.source;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TopicDescription;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Uuid;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Stops a source at its next checkpoint if one of its topics was deleted and recreated.
 *
 * <p>Kafka's consumer goes on at its old offset if the new topic has got that far, and so skips its first records. Only
 * the id of the topic tells the two apart. The consumer's property {@code surecount.topic.id.TOPIC} has the expected one.
 *
 * <p>A topic that a pattern finds later keeps the id that it has at its first checkpoint. The JVM remembers that id
 * while the job restarts.
 */
final class TopicIds implements AutoCloseable {

    private static final Logger LOG = LoggerFactory.getLogger(TopicIds.class);
    private static final String PREFIX = "surecount.topic.id.";

    /** The property with a name that is new for each run of a job. Only a source with a pattern has it. */
    private static final String RUN_CONFIG = "surecount.run";

    /** The ids of found topics, by run and topic. */
    private static final Map<List<Object>, Uuid> FIRST_SEEN = new ConcurrentHashMap<>();

    /** How long a checkpoint waits for the brokers. If they answer later, the next checkpoint takes the answer. */
    private static final long WAIT_MS = 1_000;

    private final Map<String, Object> properties;
    private final Map<String, Uuid> expected = new HashMap<>();
    private Admin admin;
    private Future<Map<String, TopicDescription>> asked;

    /** Takes the properties of the source's consumers. */
    TopicIds(Map<String, String> properties) {
        this.properties = new HashMap<>(properties);
        this.properties.remove("metric.reporters");
        properties.forEach((name, id) -> {
            if (name.startsWith(PREFIX)) {
                // librdkafka writes ids in the standard alphabet of Base64, Kafka's Java client in that for URLs.
                expected.put(name.substring(PREFIX.length()), Uuid.fromString(id.replace('+', '-').replace('/', '_')));
            }
        });
    }

    /** Returns the source's admin client, which is created when it is first needed. */
    synchronized Admin admin() {
        if (admin == null) {
            admin = Admin.create(properties);
        }
        return admin;
    }

    /** Asks the brokers for the ids. Throws IllegalStateException if one of the splits is of a recreated topic. */
    void check(List<KafkaPartitionSplit> splits) {
        if (splits.isEmpty() || (expected.isEmpty() && !properties.containsKey(RUN_CONFIG))) {
            return;
        }
        Set<String> topics = splits.stream().map(KafkaPartitionSplit::getTopic).collect(Collectors.toSet());
        long waitMs = 0;
        if (asked == null) {
            asked = admin().describeTopics(topics).allTopicNames();
            waitMs = WAIT_MS;
        }
        try {
            asked.get(waitMs, TimeUnit.MILLISECONDS).forEach((topic, found) -> compare(topic, found.topicId(), splits));
            asked = null;
        } catch (TimeoutException slow) {
            LOG.debug("The ids of {} are not known yet", topics);
        } catch (ExecutionException failed) {
            // No records arrive from a cluster that is away, or from a topic that is gone.
            LOG.warn("The ids of {} are unknown: {}", topics, failed.getCause().toString());
            asked = null;
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("interrupted while asking for topic ids", interrupted);
        }
    }

    /** Throws IllegalStateException if {@code found} is not the expected id of a topic that one of the splits reads. */
    void compare(String topic, Uuid found, List<KafkaPartitionSplit> splits) {
        Uuid id = expected.get(topic);
        if (id == null && properties.containsKey(RUN_CONFIG)) {
            id = FIRST_SEEN.computeIfAbsent(List.of(properties.get(RUN_CONFIG), topic), unseen -> found);
        }
        if (id != null && !found.equals(id) && splits.stream().anyMatch(split -> split.getTopic().equals(topic))) {
            throw new IllegalStateException(topic
                    + " was deleted and recreated, and its first records would be skipped;"
                    + " cancel the job, then `surecount start` names their offsets");
        }
    }

    @Override
    public synchronized void close() {
        if (admin != null) {
            admin.close(Duration.ZERO);
        }
    }
}
