package surecount;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static surecount.Testing.utf8;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaWriterState;
import org.apache.flink.connector.kafka.sink.internal.TransactionOwnership;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplitSerializer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.compress.Compression;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.MemoryRecords;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.SimpleRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.TimestampType;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.junit.jupiter.api.Test;

/** What sources and sinks add to a snapshot. The connector's serializers stand for the releases up to 0.5.0. */
class SnapshotFactsTest {

    private static final TopicPartition PARTITION = new TopicPartition("in", 2);

    private final KafkaSink<byte[][]> connector = KafkaSink.<byte[][]>builder()
            .setBootstrapServers("localhost:1")
            .setRecordSerializer(new Written("out", 0))
            .build();

    private static KafkaWriterState ids(int subtask, int total) {
        return new KafkaWriterState("p.results", subtask, total, TransactionOwnership.EXPLICIT_BY_WRITER_STATE, List.of());
    }

    @Test
    void bothReleasesReadTheSplitsOfBoth() throws Exception {
        var plain = new KafkaPartitionSplitSerializer();
        var serializer = new CheckedSplit.Serializer(plain);
        var split = new KafkaPartitionSplit(PARTITION, 16);
        byte[] bytes = serializer.serialize(new CheckedSplit(split, new LastRecord(14, -7), "first"));

        var read = (CheckedSplit) serializer.deserialize(serializer.getVersion(), bytes);
        assertEquals(List.of(16L, 14L, -7L), List.of(read.getStartingOffset(), read.last.offset(), read.last.digest()));
        assertEquals(split, plain.deserialize(serializer.getVersion(), bytes));
        assertFalse(serializer.deserialize(plain.getVersion(), plain.serialize(split)) instanceof CheckedSplit);

        bytes[plain.serialize(split).length]++;
        assertThrows(SuppressRestartsException.class, () -> serializer.deserialize(serializer.getVersion(), bytes));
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

    private static RecordBatch stored(long offset, long ms, String key, String value, String header) {
        Header[] headers = {new RecordHeader("id", utf8(header))};
        var record = new SimpleRecord(ms, key == null ? null : utf8(key), utf8(value), headers);
        return MemoryRecords.withRecords(offset, Compression.gzip().build(), record).batches().iterator().next();
    }

    @Test
    void eachPartOfARecordTellsItFromAnother() {
        var headers = new RecordHeaders().add("id", utf8("1"));
        LastRecord last = LastRecord.of(new ConsumerRecord<>(
                "in", 2, 14, 500, TimestampType.CREATE_TIME, -1, -1, utf8("a"), utf8("bc"), headers, Optional.empty()));
        assertFalse(last.differsFrom(stored(14, 500, "a", "bc", "1")));
        assertTrue(last.differsFrom(stored(14, 501, "a", "bc", "1")));
        assertTrue(last.differsFrom(stored(14, 500, "ab", "c", "1")));
        assertTrue(last.differsFrom(stored(14, 500, null, "bc", "1")));
        assertTrue(last.differsFrom(stored(14, 500, "a", "bc", "2")));
        assertFalse(last.differsFrom(stored(15, 501, "a", "bc", "1")), "compaction has removed it");
    }

    @Test
    void anAcceptedCodeCountsOnlyForTheSnapshotOfTheStart() {
        Start start = new Start(Map.of(Start.ID_CONFIG, "second", Start.ACCEPTED_CONFIG, "namesake,records_replaced"));
        var split = new KafkaPartitionSplit(PARTITION, 16);
        LastRecords records = new LastRecords(start, null);
        assertFalse(records.restore(new CheckedSplit(split, new LastRecord(14, 0), "first")) instanceof CheckedSplit);
        assertTrue(records.restore(new CheckedSplit(split, new LastRecord(14, 0), "second")) instanceof CheckedSplit);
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
