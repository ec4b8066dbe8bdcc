package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static surecount.Testing.text;
import static surecount.Testing.utf8;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.ConfigException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.junit.jupiter.api.Test;
import surecount.Testing;
import surecount.batches.EncoderSettings;
import surecount.batches.ParsedRecordBatch;
import surecount.records.RecordBatchLayout;

class RecordBatchingInterceptorTest {

    private static RecordBatchingInterceptor interceptor(String... settings) {
        Map<String, String> configs = new HashMap<>();
        ReadAhead readAhead = ReadAhead.begin("interceptor");
        configs.put(ConsumerConfig.CLIENT_ID_CONFIG, "interceptor");
        configs.put(RecordBatchingInterceptor.LAYOUT_CONFIG, "7");
        configs.put(EncoderSettings.RECORDS_CONFIG, "20");
        for (int i = 0; i < settings.length; i += 2) {
            configs.put(settings[i], settings[i + 1]);
        }
        RecordBatchingInterceptor interceptor = new RecordBatchingInterceptor();
        interceptor.configure(configs);
        // No task takes these record batches, so nothing must wait for one.
        readAhead.close();
        return interceptor;
    }

    /** Returns the record batches of a poll with records of one partition. */
    private static List<ParsedRecordBatch> recordBatches(
            RecordBatchingInterceptor interceptor, List<ConsumerRecord<byte[], byte[]>> records) {
        TopicPartition partition = new TopicPartition(records.get(0).topic(), records.get(0).partition());
        long next = records.get(records.size() - 1).offset() + 1;
        List<ParsedRecordBatch> recordBatches = new ArrayList<>();
        for (var recordBatch : interceptor.onConsume(polled(partition, records, next))) {
            ParsedRecordBatch read = ParsedRecordBatch.of(recordBatch.value());
            ParsedRecordBatch.One last = read.records().get(read.records().size() - 1);
            assertEquals(last.offset(), recordBatch.offset());
            assertEquals(partition, new TopicPartition(recordBatch.topic(), recordBatch.partition()));
            assertEquals(partition.partition(), read.partition());
            recordBatches.add(read);
        }
        return recordBatches;
    }

    private static ConsumerRecords<byte[], byte[]> polled(
            TopicPartition partition, List<ConsumerRecord<byte[], byte[]>> records, long next) {
        return new ConsumerRecords<>(
                records.isEmpty() ? Map.of() : Map.of(partition, records),
                Map.of(partition, new OffsetAndMetadata(next)));
    }

    @Test
    void theLastOffsetOfAPollIncludesTransactionMarkers() {
        TopicPartition partition = new TopicPartition("events", 3);
        ConsumerRecord<byte[], byte[]> record =
                new ConsumerRecord<>("events", 3, 7, new byte[] {1}, new byte[] {2});
        var withRecord = interceptor().onConsume(polled(partition, List.of(record), 10)).records(partition);
        assertEquals(List.of(9L), withRecord.stream().map(ConsumerRecord::offset).toList());
        assertEquals(7, ParsedRecordBatch.of(withRecord.get(0).value()).records().get(0).offset());
        var markersOnly = interceptor().onConsume(polled(partition, List.of(), 12)).records(partition);
        assertEquals(List.of(11L), markersOnly.stream().map(ConsumerRecord::offset).toList());
        assertEquals(List.of(), ParsedRecordBatch.of(markersOnly.get(0).value()).records());
        assertEquals(3, ParsedRecordBatch.of(markersOnly.get(0).value()).partition());
    }

    private static List<ParsedRecordBatch.One> expected(List<ConsumerRecord<byte[], byte[]>> records) {
        List<ParsedRecordBatch.One> expected = new ArrayList<>();
        for (var record : records) {
            List<String> headers = new ArrayList<>();
            for (Header header : record.headers()) {
                headers.add(header.key());
                headers.add(text(header.value()));
            }
            String value = text(record.value());
            expected.add(new ParsedRecordBatch.One(record.offset(), record.timestamp(), text(record.key()), value,
                    value, record.serializedValueSize(), headers));
        }
        return expected;
    }

    private static List<ParsedRecordBatch.One> records(List<ParsedRecordBatch> recordBatches) {
        return recordBatches.stream().flatMap(recordBatch -> recordBatch.records().stream()).toList();
    }

    private static byte[] any(Random random, int most) {
        if (random.nextInt(4) == 0) {
            return null;
        }
        StringBuilder text = new StringBuilder();
        for (int length = random.nextInt(most); length > 0; length--) {
            text.append("aü€\0".charAt(random.nextInt(4)));
        }
        return utf8(text.toString());
    }

    private static List<ConsumerRecord<byte[], byte[]>> any(Random random) {
        List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
        long offset = random.nextInt(1000);
        int count = 1 + random.nextInt(100);
        int most = random.nextInt(5) == 0 ? 20_000 : 10;
        for (int i = 0; i < count; i++) {
            List<Object> headers = new ArrayList<>();
            for (int header = random.nextInt(3); header > 0; header--) {
                headers.add(List.of("a", "ü", "", "surecount.x").get(random.nextInt(4)));
                headers.add(any(random, 10));
            }
            offset += random.nextInt(5) == 0 ? 50 : 1;
            records.add(Testing.record(
                    "events", 3, offset, random.nextLong(), any(random, 5), any(random, most), headers.toArray()));
        }
        return records;
    }

    @Test
    void recordBatchesContainAllRecordsUnchanged() {
        long seed = Testing.SEED;
        Random random = new Random(seed);
        RecordBatchingInterceptor interceptor = interceptor();
        for (int poll = 0; poll < 200; poll++) {
            List<ConsumerRecord<byte[], byte[]>> polled = any(random);
            List<ParsedRecordBatch> recordBatches = recordBatches(interceptor, polled);
            assertEquals(expected(polled), records(recordBatches), "seed " + seed);
            assertTrue(recordBatches.stream().allMatch(one -> one.records().size() <= 20), "seed " + seed);
        }
    }

    @Test
    void onlyASingleLargeRecordExceedsTheMaximumSizeOfARecordBatch() {
        int half = (32 << 10) / 2 - RecordBatchLayout.ENTRY_BYTES;
        for (int size : new int[] {half, half + 1, 100_000}) {
            List<ConsumerRecord<byte[], byte[]>> polled = new ArrayList<>();
            for (int i = 0; i < 6; i++) {
                polled.add(Testing.record(i, new byte[size]));
            }
            List<ParsedRecordBatch> recordBatches = recordBatches(interceptor(), polled);
            assertEquals(size == half ? 3 : 6, recordBatches.size());
            assertEquals(6, records(recordBatches).size());
        }
    }

    private static byte[] json(int key, int pad) {
        return utf8("{\"pad\":\"" + "x".repeat(pad) + "\",\"key\":" + key + "}");
    }

    @Test
    void pythonGetsOnlyTheValuesThatTheScannerDoesNotAccept() {
        RecordBatchingInterceptor interceptor = interceptor(EncoderSettings.PATHS_CONFIG, "root,0.6b6579");
        byte[] broken = utf8("{\"pad\":\"" + "x".repeat(300) + "}");
        List<ConsumerRecord<byte[], byte[]>> polled = List.of(
                Testing.record(1, json(1, 1000)), Testing.record(2, null), Testing.record(3, broken),
                Testing.record(4, json(4, 1000)), Testing.record(5, json(5, 1)));
        List<ParsedRecordBatch> recordBatches = recordBatches(interceptor, polled);
        assertEquals(1, recordBatches.size());
        List<ParsedRecordBatch.One> found = recordBatches.get(0).records();
        assertEquals(
                Arrays.asList("", null, text(broken), "", ""),
                found.stream().map(ParsedRecordBatch.One::value).toList());
        assertEquals(
                polled.stream().map(record -> text(record.value())).toList(),
                found.stream().map(ParsedRecordBatch.One::whole).toList());
        assertEquals(
                polled.stream().map(ConsumerRecord::serializedValueSize).toList(),
                found.stream().map(ParsedRecordBatch.One::size).toList());

        List<ConsumerRecord<byte[], byte[]>> other = List.of(
                Testing.record(1, json(1, 300)), Testing.record(2, utf8("y".repeat(2000))));
        RecordBatchingInterceptor ofIngest = interceptor(
                EncoderSettings.PATHS_CONFIG, "root,0.6b6579", EncoderSettings.VALUES_CONFIG, "true");
        List<ParsedRecordBatch> whole = recordBatches(ofIngest, other);
        assertEquals(0, whole.get(0).wholeBytes());
        assertEquals(expected(other), records(whole));
    }

    @Test
    void pythonGetsOnlyTheSizeOfAValueThatIsTooLarge() {
        for (String fields : new String[] {null, "root,0.6b6579"}) {
            RecordBatchingInterceptor interceptor = fields == null
                    ? interceptor(EncoderSettings.MOST_CONFIG, "2000")
                    : interceptor(
                            EncoderSettings.MOST_CONFIG, "2000",
                            EncoderSettings.PATHS_CONFIG, fields);
            List<ConsumerRecord<byte[], byte[]>> polled = List.of(
                    Testing.record(1, utf8("a".repeat(2000))), Testing.record(2, json(2, 3000)), Testing.record(3, null));
            List<ParsedRecordBatch> recordBatches = recordBatches(interceptor, polled);
            List<ParsedRecordBatch.One> found = records(recordBatches);
            assertEquals(
                    Arrays.asList("a".repeat(2000), "", null),
                    found.stream().map(ParsedRecordBatch.One::value).toList());
            assertEquals(
                    polled.stream().map(record -> text(record.value())).toList(),
                    found.stream().map(ParsedRecordBatch.One::whole).toList());
            assertEquals(json(2, 3000).length, found.get(1).size());
        }
    }

    @Test
    void headersNamedLikeSurecountsAreRenamedInForeignTopics() {
        Object[] headers = {"surecount.topic", utf8("1"), "producer.x", null, "producer.surecount.y", utf8("2")};
        List<ConsumerRecord<byte[], byte[]>> polled = List.of(Testing.record("events", 0, 1, 0, null, null, headers));
        RecordBatchingInterceptor ours = interceptor(RecordBatchingInterceptor.FOREIGN_CONFIG, "other");
        assertEquals(expected(polled), records(recordBatches(ours, polled)));
        RecordBatchingInterceptor foreign = interceptor(RecordBatchingInterceptor.FOREIGN_CONFIG, "other;events");
        assertEquals(
                Arrays.asList(
                        "producer.surecount.topic", "1", "producer.x", null, "producer.producer.surecount.y", "2"),
                records(recordBatches(foreign, polled)).get(0).headers());
    }

    @Test
    void noRecordBatchExtendsOverTheStoppingOffset() {
        List<ConsumerRecord<byte[], byte[]>> polled = new ArrayList<>();
        for (int offset = 0; offset < 50; offset++) {
            polled.add(Testing.record(offset, utf8("a")));
        }
        List<Integer> lengths = new ArrayList<>(List.of(20, 10));
        for (int offset = 30; offset < 50; offset++) {
            lengths.add(1);
        }
        List<Integer> found = interceptor().recordBatches(polled, 30, false).stream()
                .map(recordBatch -> ParsedRecordBatch.of(recordBatch.value()).records().size())
                .toList();
        assertEquals(lengths, found);
    }

    @Test
    void aJobWithAnotherLayoutIsRefused() {
        for (String layout : new String[] {"5", "6", null}) {
            String message = assertThrows(
                            ConfigException.class, () -> interceptor(RecordBatchingInterceptor.LAYOUT_CONFIG, layout))
                    .getMessage();
            assertTrue(message.contains("use the job and the jar of the same surecount version"), message);
        }
    }

    @Test
    void recordBatchesAfterTheStoppingOffsetDoNotCountAsWaiting() {
        ReadAhead readAhead = ReadAhead.begin("interceptor-0");
        TopicPartition partition = new TopicPartition("events", 0);
        readAhead.stopAt(partition, 5);
        List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
        for (int offset = 0; offset < 9; offset++) {
            records.add(new ConsumerRecord<>("events", 0, offset, null, new byte[100]));
        }
        var recordBatches = interceptor(ConsumerConfig.CLIENT_ID_CONFIG, "interceptor-0")
                .onConsume(polled(partition, records, 9))
                .records(partition);
        assertEquals(5, recordBatches.size());
        assertTrue(readAhead.bytes() > 500);
        ReadAhead.taken(recordBatches.get(0));
        assertEquals(0, readAhead.bytes());
        readAhead.close();
    }
}
