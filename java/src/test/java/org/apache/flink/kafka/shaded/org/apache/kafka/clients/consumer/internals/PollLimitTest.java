package org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.internals;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.LongStream;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Node;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.compress.Compression;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.message.FetchResponseData;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.MemoryRecords;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.SimpleRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.utils.BufferSupplier;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;
import surecount.base.Internals;

/**
 * Puts fetched records into a real consumer.
 *
 * <p>{@code tests/real/records/test_large_records.py} tests it with a broker.
 */
class PollLimitTest {

    private static final int MEGABYTE = 1 << 20;

    private static SimpleRecord record(byte[] key, byte[] value, Header... headers) {
        return new SimpleRecord(0, key, value, headers);
    }

    /** Returns the number of records in each poll, if each of the partitions has {@code count} such records. */
    private static List<Integer> polls(int partitions, int count, SimpleRecord record) {
        Map<String, Object> properties = Map.of("bootstrap.servers", "localhost:1");
        var consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        try {
            PollLimit.install(consumer, new PollLimit.FetchGuard() {
                @Override
                public boolean admits(TopicPartition partition, Node leader, long logStart) {
                    return true;
                }

                @Override
                public void outOfRange(TopicPartition partition, long offset) {}
            });
            Fetcher<byte[], byte[]> fetcher = Internals.get(Internals.get(consumer, "delegate"), "fetcher");
            List<TopicPartition> all = LongStream.range(0, partitions)
                    .mapToObj(number -> new TopicPartition("t", (int) number))
                    .toList();
            consumer.assign(all);
            SimpleRecord[] records = Collections.nCopies(count, record).toArray(SimpleRecord[]::new);
            var data = new FetchResponseData.PartitionData()
                    .setRecords(MemoryRecords.withRecords(Compression.lz4().build(), records));
            for (TopicPartition partition : all) {
                fetcher.subscriptions.seek(partition, 0);
                fetcher.fetchBuffer.add(new CompletedFetch(
                        LoggerFactory.getLogger(PollLimitTest.class),
                        fetcher.subscriptions,
                        BufferSupplier.NO_CACHING,
                        partition,
                        data,
                        new FetchMetricsAggregator(fetcher.metricsManager, Set.of(partition)),
                        0L));
            }
            List<Integer> polls = new ArrayList<>();
            List<Long> offsets = new ArrayList<>();
            for (var poll = fetcher.collectFetch(); poll.numRecords() > 0; poll = fetcher.collectFetch()) {
                polls.add(poll.numRecords());
                var read = poll.records();
                all.forEach(of -> read.getOrDefault(of, List.of()).forEach(one -> offsets.add(one.offset())));
            }
            assertEquals(LongStream.range(0, partitions * count).map(n -> n % count).boxed().toList(), offsets);
            return polls;
        } finally {
            consumer.close(CloseOptions.timeout(Duration.ZERO));
        }
    }

    @Test
    void aPollEndsAtItsSizeLimitAndTheNextOneContinues() {
        assertEquals(List.of(8, 8, 4), polls(1, 20, record(null, new byte[MEGABYTE])));
    }

    @Test
    void theLimitHoldsAcrossPartitions() {
        assertEquals(List.of(8, 4), polls(3, 4, record(new byte[MEGABYTE], null)));
    }

    @Test
    void theFirstRecordOfAPollMayBeOfAnySize() {
        assertEquals(List.of(1, 1), polls(1, 2, record(new byte[9 * MEGABYTE], new byte[1])));
    }

    @Test
    void recordsWithOnlyHeadersCount() {
        assertEquals(List.of(8, 2), polls(1, 10, record(null, null, new RecordHeader("h", new byte[MEGABYTE]))));
    }

    @Test
    void emptyHeadersCountWithTheirSizeOnTheHeap() {
        Header[] headers = new Header[30_000];
        Arrays.fill(headers, new RecordHeader("", null));
        assertEquals(List.of(2, 1), polls(1, 3, record(null, null, headers)));
    }
}
