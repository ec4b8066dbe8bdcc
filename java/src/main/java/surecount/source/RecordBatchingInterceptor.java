package surecount.source;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerInterceptor;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.ConfigException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import surecount.batches.EncoderSettings;
import surecount.batches.LastRecord;
import surecount.batches.RecordBatchEncoder;
import surecount.batches.Withheld;
import surecount.records.RecordBatchLayout;

/**
 * Puts the records of each poll into a few record batches, each of which is a single Kafka record to the caller.
 *
 * <p>Flink's work per record, before Python gets it, would cost more than all other steps. A record batch costs Flink
 * as much as a single record. All its records are from one partition. {@link RecordBatchLayout} has the layout.
 *
 * <p>The last record batch of a partition in a poll has the offset before the consumer's position. So it includes the
 * transaction markers after its last record; a record batch without records stands for markers alone. Otherwise offsets
 * in snapshots could point at markers that retention deletes together with the records before them.
 */
public final class RecordBatchingInterceptor implements ConsumerInterceptor<byte[], byte[]> {

    /** The layout that the job expects. Any but {@link RecordBatchLayout#VERSION} is refused. */
    static final String LAYOUT_CONFIG = "surecount.record.batch.layout";

    /**
     * The topics that producers outside surecount write, separated by semicolons, or "*" for all. Their headers are
     * renamed by {@code ReservedHeaders}.
     */
    static final String FOREIGN_CONFIG = "surecount.record.batch.foreign";

    /**
     * The maximum size of a record's key and headers for Python, in bytes; above {@link #MAX_BYTES}. Larger ones are
     * {@link Withheld}. Code of earlier versions does not set it, and gets all.
     */
    static final String KEY_AND_HEADERS_CONFIG = "surecount.record.batch.max.key.and.headers";

    /** The maximum size of a record batch of several records, in bytes. It keeps batches close to their own limit. */
    private static final int MAX_BYTES = 32 << 10;

    private int maxRecords;
    private int maxKeyAndHeaderBytes;
    private RecordBatchEncoder encoder;
    private ReadAhead readAhead;
    private Set<String> foreign;

    @Override
    public void configure(Map<String, ?> configs) {
        Object layout = configs.get(LAYOUT_CONFIG);
        if (!Integer.toString(RecordBatchLayout.VERSION).equals(layout)) {
            throw new ConfigException(LAYOUT_CONFIG, layout, "this jar makes record batches of layout "
                    + RecordBatchLayout.VERSION + "; use the job and the jar of the same surecount version");
        }
        maxRecords = Integer.parseInt((String) configs.get(EncoderSettings.RECORDS_CONFIG));
        encoder = EncoderSettings.encoder(configs);
        maxKeyAndHeaderBytes = EncoderSettings.limit(configs, KEY_AND_HEADERS_CONFIG);
        String others = (String) configs.get(FOREIGN_CONFIG);
        foreign = others == null ? Set.of() : new HashSet<>(Arrays.asList(others.split(";")));
        readAhead = ReadAhead.of((String) configs.get(ConsumerConfig.CLIENT_ID_CONFIG));
    }

    @Override
    public ConsumerRecords<byte[], byte[]> onConsume(ConsumerRecords<byte[], byte[]> records) {
        try {
            Map<TopicPartition, List<ConsumerRecord<byte[], byte[]>>> recordBatches = new HashMap<>();
            for (TopicPartition partition : records.nextOffsets().keySet()) {
                long next = records.nextOffsets().get(partition).offset();
                recordBatches.put(partition, recordBatches(partition, records.records(partition), next));
            }
            await(recordBatches);
            return new ConsumerRecords<>(recordBatches, records.nextOffsets());
        } catch (RuntimeException e) {
            // Kafka only logs exceptions of interceptors, and would return the raw records. An error stops the job.
            throw new AssertionError("surecount could not put records into record batches", e);
        }
    }

    /** Waits until the task has taken enough of the earlier record batches. */
    private void await(Map<TopicPartition, List<ConsumerRecord<byte[], byte[]>>> recordBatches) {
        List<ConsumerRecord<byte[], byte[]>> taken = new ArrayList<>();
        long bytes = 0;
        for (var ofPartition : recordBatches.entrySet()) {
            for (ConsumerRecord<byte[], byte[]> recordBatch : ofPartition.getValue()) {
                // Flink's source drops record batches at or after the stopping offset, so they must not be counted.
                if (recordBatch.offset() < readAhead.stop(ofPartition.getKey())) {
                    taken.add(recordBatch);
                    bytes += recordBatch.value().length;
                }
            }
        }
        readAhead.await(bytes);
        taken.forEach(readAhead::add);
    }

    private List<ConsumerRecord<byte[], byte[]>> recordBatches(
            TopicPartition partition, List<ConsumerRecord<byte[], byte[]>> records, long next) {
        long end = readAhead.stop(partition);
        List<ConsumerRecord<byte[], byte[]>> recordBatches = records.isEmpty()
                ? new ArrayList<>()
                : recordBatches(records, end, foreign.contains("*") || foreign.contains(partition.topic()));
        // A bounded source compares record offsets with its stopping offset, so they must stay.
        if (end == ReadAhead.NO_STOP && (records.isEmpty() || records.get(records.size() - 1).offset() < next - 1)) {
            var replaced = records.isEmpty() ? null : recordBatches.remove(recordBatches.size() - 1);
            byte[] content = replaced == null ? RecordBatchLayout.announcement(0, partition.partition()) : replaced.value();
            LastRecord last = replaced == null ? null : LastRecord.of(replaced);
            recordBatches.add(new RecordBatchEncoder.Encoded(partition, next - 1, content, last));
        }
        return recordBatches;
    }

    /** Puts records into record batches. From offset {@code end} on, each record gets its own record batch. */
    List<ConsumerRecord<byte[], byte[]>> recordBatches(
            List<ConsumerRecord<byte[], byte[]>> records, long end, boolean renamesHeaders) {
        List<ConsumerRecord<byte[], byte[]>> recordBatches = new ArrayList<>(records.size() / maxRecords + 1);
        int first = 0;
        long bytes = 0;
        for (int next = 0; next < records.size(); next++) {
            ConsumerRecord<byte[], byte[]> record = records.get(next);
            long size = size(record);
            boolean fits = next - first < maxRecords && bytes + size <= MAX_BYTES && record.offset() < end;
            if (next > first && !fits) {
                recordBatches.add(encode(records.subList(first, next), renamesHeaders));
                first = next;
                bytes = 0;
            }
            bytes += size;
        }
        recordBatches.add(encode(records.subList(first, records.size()), renamesHeaders));
        return recordBatches;
    }

    private ConsumerRecord<byte[], byte[]> encode(
            List<ConsumerRecord<byte[], byte[]>> records, boolean renamesHeaders) {
        // A record of that size is alone in its record batch.
        return keyAndHeaderBytes(records.get(0)) > maxKeyAndHeaderBytes
                ? encoder.encode(new Withheld(records.get(0), renamesHeaders))
                : encoder.encode(records, renamesHeaders);
    }

    private static long size(ConsumerRecord<byte[], byte[]> record) {
        return keyAndHeaderBytes(record) + RecordBatchLayout.ENTRY_BYTES + Math.max(record.serializedValueSize(), 0);
    }

    private static long keyAndHeaderBytes(ConsumerRecord<byte[], byte[]> record) {
        long size = Math.max(record.serializedKeySize(), 0);
        for (Header header : record.headers()) {
            size += RecordBatchLayout.HEADER_ENTRY_BYTES + header.key().length();
            size += header.value() == null ? 0 : header.value().length;
        }
        return size;
    }

    @Override
    public void onCommit(Map<TopicPartition, OffsetAndMetadata> offsets) {}

    @Override
    public void close() {}
}
