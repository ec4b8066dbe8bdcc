package surecount.source;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.Test;

class TopicIdsTest {

    private final List<KafkaPartitionSplit> splits = List.of(new KafkaPartitionSplit(new TopicPartition("a.in", 0), 7));
    private final TopicIds ids = new TopicIds(
            Map.of("bootstrap.servers", "127.0.0.1:1", "surecount.topic.id.a.in", "A+/AAAAAAAAAAAAAAAAAAA"));

    @Test
    void onlyAnotherIdStopsTheSource() {
        ids.compare("a.in", Uuid.fromString("A-_AAAAAAAAAAAAAAAAAAA"), splits);
        var stopped = assertThrows(IllegalStateException.class, () -> ids.compare("a.in", Uuid.randomUuid(), splits));
        assertTrue(stopped.getMessage().startsWith("a.in was deleted and recreated"));
    }

    @Test
    void aFoundTopicKeepsItsFirstIdUntilTheNextRun() {
        new TopicIds(Map.of("surecount.run", "1")).compare("a.in", Uuid.randomUuid(), splits);
        TopicIds restarted = new TopicIds(Map.of("surecount.run", "1"));
        assertThrows(IllegalStateException.class, () -> restarted.compare("a.in", Uuid.randomUuid(), splits));
        new TopicIds(Map.of("surecount.run", "2")).compare("a.in", Uuid.randomUuid(), splits);
    }

    @Test
    void aClusterThatIsAwayFailsNoCheckpoint() {
        try (ids) {
            ids.check(splits);
            ids.check(splits);
        }
    }
}
