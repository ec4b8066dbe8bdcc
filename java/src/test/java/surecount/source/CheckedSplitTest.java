package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static surecount.Testing.utf8;

import java.util.List;
import java.util.Map;
import java.util.Optional;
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
import surecount.batches.LastRecord;
import surecount.snapshots.Start;

/** What sources add to a snapshot. The connector's serializer stands for the releases up to 0.5.0. */
class CheckedSplitTest {

    private static final TopicPartition PARTITION = new TopicPartition("in", 2);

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
}
