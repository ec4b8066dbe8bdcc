package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;

class RetiredSplitsTest {

    private final KafkaPartitionSplit read = new KafkaPartitionSplit(new TopicPartition("new", 0), 3);
    private final KafkaPartitionSplit old = new KafkaPartitionSplit(new TopicPartition("old", 0), 7);
    private final KafkaPartitionSplit empty =
            new KafkaPartitionSplit(new TopicPartition("older", 0), KafkaPartitionSplit.EARLIEST_OFFSET);
    private final List<Map<TopicPartition, OffsetAndMetadata>> commits = new ArrayList<>();

    @Test
    void retiredSplitsAreNotReadButStayInSnapshotsAndInTheGroup() {
        RetiredSplits retired = new RetiredSplits("old;older");
        assertEquals(List.of(read), retired.take(List.of(old, read, empty)));
        assertEquals(List.of(read, old, empty), retired.addedTo(List.of(read)));
        retired.commit(commits::add);
        assertEquals(List.of(Map.of(old.getTopicPartition(), new OffsetAndMetadata(7))), commits);
    }

    @Test
    void withoutRetiredTopicsNothingIsCommitted() {
        RetiredSplits retired = new RetiredSplits(null);
        assertEquals(List.of(old, read), retired.take(List.of(old, read)));
        retired.commit(commits::add);
        assertEquals(List.of(), commits);
    }
}
