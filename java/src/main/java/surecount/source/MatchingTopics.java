package surecount.source;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.regex.Pattern;
import org.apache.flink.connector.kafka.source.enumerator.subscriber.KafkaSubscriber;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.AdminClient;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TopicDescription;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.KafkaFuture;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

/**
 * Finds the partitions of the listed topics, and of all topics that match {@code source.topic_pattern}.
 *
 * <p>The connector's own class for patterns restarts the job if one broker lists a new topic that another one does not
 * know yet. Here the next search finds it.
 */
public final class MatchingTopics implements KafkaSubscriber {

    private static final long serialVersionUID = 1L;

    /** The property of a source's consumers that has the pattern. */
    public static final String PATTERN_CONFIG = "surecount.topic.pattern";

    private final HashSet<String> listed;
    private final Pattern pattern;

    public MatchingTopics(List<String> listed, String pattern) {
        this.listed = new HashSet<>(listed);
        this.pattern = Pattern.compile(pattern);
    }

    @Override
    public Set<TopicPartition> getSubscribedTopicPartitions(AdminClient admin) {
        try {
            Set<String> names = new HashSet<>(listed);
            admin.listTopics().names().get().stream().filter(pattern.asMatchPredicate()).forEach(names::add);
            Set<TopicPartition> partitions = new HashSet<>();
            for (var topic : admin.describeTopics(names).topicNameValues().entrySet()) {
                add(topic.getKey(), topic.getValue(), partitions);
            }
            return partitions;
        } catch (ExecutionException failed) {
            throw new IllegalStateException("the topics of " + pattern + " cannot be listed", failed.getCause());
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("interrupted while listing topics", interrupted);
        }
    }

    private void add(String name, KafkaFuture<TopicDescription> topic, Set<TopicPartition> partitions)
            throws ExecutionException, InterruptedException {
        try {
            topic.get().partitions().forEach(one -> partitions.add(new TopicPartition(name, one.partition())));
        } catch (ExecutionException failed) {
            if (listed.contains(name) || !(failed.getCause() instanceof UnknownTopicOrPartitionException)) {
                throw failed;
            }
        }
    }
}
