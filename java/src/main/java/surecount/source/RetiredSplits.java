package surecount.source;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;

/**
 * The splits of topics that the pipeline no longer lists. Kafka's source would continue to read them.
 *
 * <p>They stay in every snapshot. So a topic that is listed again continues where it has ended, and no record counts
 * twice. Their offsets are committed, too: the commands learn from the job's group how far it has read.
 */
final class RetiredSplits {

    private final Set<String> topics;
    private final List<KafkaPartitionSplit> splits = new ArrayList<>();

    /** {@code topics} are separated by semicolons. Null stands for none. */
    RetiredSplits(String topics) {
        this.topics = topics == null ? Set.of() : Set.of(topics.split(";"));
    }

    /** Keeps the retired splits, and returns the others. */
    List<KafkaPartitionSplit> take(List<KafkaPartitionSplit> assigned) {
        List<KafkaPartitionSplit> others = new ArrayList<>();
        for (KafkaPartitionSplit split : assigned) {
            (topics.contains(split.getTopic()) ? splits : others).add(split);
        }
        return others;
    }

    /** Returns the splits of a snapshot, with the retired ones. */
    List<KafkaPartitionSplit> addedTo(List<KafkaPartitionSplit> read) {
        List<KafkaPartitionSplit> all = new ArrayList<>(read);
        all.addAll(splits);
        return all;
    }

    /** Passes on the offsets to commit, if there are any. Kafka would let them expire. */
    void commit(Consumer<Map<TopicPartition, OffsetAndMetadata>> committer) {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        for (KafkaPartitionSplit split : splits) {
            if (split.getStartingOffset() >= 0) {
                offsets.put(split.getTopicPartition(), new OffsetAndMetadata(split.getStartingOffset()));
            }
        }
        if (!offsets.isEmpty()) {
            committer.accept(offsets);
        }
    }
}
