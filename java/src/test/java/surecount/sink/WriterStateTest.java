package surecount.sink;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaWriterState;
import org.apache.flink.connector.kafka.sink.internal.TransactionOwnership;
import org.junit.jupiter.api.Test;
import surecount.outputs.Written;

/** What sinks add to a snapshot. The connector's serializers stand for the releases up to 0.5.0. */
class WriterStateTest {

    private final KafkaSink<byte[][]> connector = KafkaSink.<byte[][]>builder()
            .setBootstrapServers("localhost:1")
            .setRecordSerializer(new Written("out", 0))
            .build();

    private static KafkaWriterState ids(int subtask, int total) {
        return new KafkaWriterState("p.results", subtask, total, TransactionOwnership.EXPLICIT_BY_WRITER_STATE, List.of());
    }

    @Test
    void bothReleasesReadTheSinksOfBoth() throws Exception {
        var transactions = new Transaction.Serializer(connector.getCommittableSerializer());
        var committable = new KafkaCommittable(40, (short) 5, "p.results-0-1", null);
        Extent extent = new Extent();
        extent.add(3, 100, 100, 1);
        extent.add(3, 107, 109, 3);
        byte[] bytes = transactions.serialize(new Transaction(committable, extent));
        Extent.Span span = Transaction.extentOf(transactions.deserialize(1, bytes)).spans().get(3);
        assertEquals(List.of(100L, 109L, 4L), List.of(span.first, span.last, span.records));
        assertEquals(committable, connector.getCommittableSerializer().deserialize(1, bytes));
        assertNull(Transaction.extentOf(transactions.deserialize(1, transactions.serialize(committable))));

        var plain = connector.getWriterStateSerializer();
        var writers = new WriterState.Serializer(plain);
        var reach = new WriterState.Reach("first", 9, new Lease("lease", 41, 2), Map.of(3, 110L), Set.of(40L));
        bytes = writers.serialize(new WriterState(ids(1, 2), reach));
        assertEquals(reach, writers.deserialize(writers.getVersion(), bytes).reach());
        assertEquals(ids(1, 2), plain.deserialize(writers.getVersion(), bytes));
        assertNull(writers.deserialize(plain.getVersion(), plain.serialize(ids(1, 2))).reach());
    }

    @Test
    void aWriterAnswersForTheSubtasksThatALaterRescaleAdds() {
        WriterState state = new WriterState(ids(1, 2), null);
        assertTrue(state.owns("p.results-1-0") && state.owns("p.results-3-2"));
        assertFalse(state.owns("p.results-2-1") || state.owns("p.rejects-1-0") || state.owns("p.results-x-1"));
    }

    @Test
    void sourcesWaitForTheSlowestSubtaskOfAllSinks() {
        var lowest = new Commits.Lowest();
        var sinks = lowest.createAccumulator();
        assertEquals(Long.MAX_VALUE, lowest.getResult(sinks), "a job may have no sink of ours");
        lowest.add(new Object[] {"results", 0, 2, 7L}, sinks);
        lowest.add(new Object[] {"rejects", 0, 1, 7L}, sinks);
        assertEquals(0, lowest.getResult(sinks));
        lowest.add(new Object[] {"results", 1, 2, 6L}, sinks);
        assertEquals(6, lowest.getResult(sinks));
        lowest.add(new Object[] {"results", 0, 1, 8L}, sinks);
        assertEquals(7, lowest.getResult(sinks), "a subtask that a rescale has removed holds nothing up");
    }
}
