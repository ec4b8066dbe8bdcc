package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.fail;

import java.util.List;
import java.util.Map;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.junit.jupiter.api.Test;

class GroupOffsetsTest {

    private static final TopicPartition SILENT = new TopicPartition("in", 0);
    private static final KafkaPartitionSplit MARKED =
            new KafkaPartitionSplit(SILENT, KafkaPartitionSplit.COMMITTED_OFFSET, 90);
    private static final KafkaPartitionSplit READ = new KafkaPartitionSplit(new TopicPartition("in", 1), 4);

    @Test
    void aMarkBecomesTheOffsetOfTheGroup() {
        var committed = Map.of(SILENT, new OffsetAndMetadata(7), READ.getTopicPartition(), new OffsetAndMetadata(9));
        assertEquals(
                List.of(new KafkaPartitionSplit(SILENT, 7, 90), READ),
                GroupOffsets.resolved(List.of(MARKED, READ), () -> committed));
    }

    @Test
    void withoutAMarkTheGroupIsNotAsked() {
        assertEquals(List.of(READ), GroupOffsets.resolved(List.of(READ), () -> fail("asked")));
    }

    @Test
    void aForgottenOffsetEndsTheJob() {
        assertThrows(SuppressRestartsException.class, () -> GroupOffsets.resolved(List.of(MARKED), Map::of));
    }
}
