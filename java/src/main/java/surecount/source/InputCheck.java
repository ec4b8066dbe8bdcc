package surecount.source;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.function.Supplier;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.internals.PollLimit;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.KafkaException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Metric;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Node;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import surecount.batches.LastRecord;
import surecount.snapshots.BatchFetcher;
import surecount.snapshots.StoredTopic;

/**
 * Lets a consumer continue in a partition only while Kafka has the {@link LastRecord} that it has read there. Only the
 * consumer's thread uses it.
 *
 * <p>A broker that loses records gives their offsets to new ones, which the consumer would skip. Leader epochs do not
 * show that if a disk was restored. But the broker has restarted, so the consumer has a new connection.
 */
final class InputCheck implements PollLimit.FetchGuard, AutoCloseable {

    private static final Logger LOG = LoggerFactory.getLogger(InputCheck.class);

    private final Properties properties;
    private final Supplier<Admin> admin;
    private final Metric connections;
    private final Map<TopicPartition, Position> positions = new HashMap<>();
    private BatchFetcher fetcher;

    private static final class Position {
        LastRecord last;

        /** Otherwise no checkpoint may have counted the record yet. A restart then checks that checkpoint's. */
        boolean isOfSnapshot;

        /**
         * The number of connections made when the last fetch was taken, and the one before it. A fetch may wait in the
         * consumer's buffer. So only a connection that is older than both cannot lie between it and the next.
         */
        double connectionsAtLast = -1;

        double connectionsBefore = -1;
    }

    InputCheck(KafkaConsumer<?, ?> consumer, Properties properties, Supplier<Admin> admin) {
        this.properties = properties;
        this.admin = admin;
        this.connections = consumer.metrics().values().stream()
                .filter(metric -> metric.metricName().name().equals("connection-creation-total"))
                .findFirst()
                .orElseThrow();
    }

    void assigned(KafkaPartitionSplit split) {
        Position position = new Position();
        if (split instanceof CheckedSplit checked) {
            position.last = checked.last;
            position.isOfSnapshot = true;
        }
        positions.put(split.getTopicPartition(), position);
    }

    void polled(ConsumerRecords<byte[], byte[]> records) {
        for (TopicPartition partition : records.partitions()) {
            List<ConsumerRecord<byte[], byte[]>> ofPartition = records.records(partition);
            LastRecord last = ofPartition.isEmpty() ? null : LastRecord.of(ofPartition.get(ofPartition.size() - 1));
            if (last != null) {
                positions.get(partition).last = last;
                positions.get(partition).isOfSnapshot = false;
            }
        }
    }

    @Override
    public boolean admits(TopicPartition partition, Node leader, long logStart) {
        Position position = positions.get(partition);
        double made = (Double) connections.metricValue();
        boolean isInDoubt = made != position.connectionsBefore && position.last != null && position.last.offset() >= logStart;
        if (isInDoubt && !confirm(partition, leader, position)) {
            return false;
        }
        position.connectionsBefore = position.connectionsAtLast;
        position.connectionsAtLast = made;
        return true;
    }

    /** Returns false if the broker does not tell. Throws if it has another record. */
    private boolean confirm(TopicPartition partition, Node leader, Position position) {
        if (fetcher == null) {
            fetcher = new BatchFetcher(properties);
        }
        long offset = position.last.offset();
        try {
            for (RecordBatch batch : fetcher.fetch(leader, partition, offset, 1)) {
                if (position.last.differsFrom(batch)) {
                    throw LastRecords.loss(position.last, partition, position.isOfSnapshot);
                }
                return true;
            }
        } catch (IOException | IllegalStateException | KafkaException e) {
            // The consumer and the connector would hide the unchecked ones, and then take the records.
            LOG.info("Offset {} of {} cannot be checked yet: {}", offset, partition, e.toString());
            close();
        }
        return false;
    }

    @Override
    public void outOfRange(TopicPartition partition, long offset) {
        Position position = positions.get(partition);
        if (position.last == null) {
            return;
        }
        try (StoredTopic topic = new StoredTopic(admin.get(), properties, partition.topic())) {
            if (offset > topic.ends().getOrDefault(partition.partition(), Long.MAX_VALUE)) {
                throw LastRecords.loss(position.last, partition, position.isOfSnapshot);
            }
        } catch (IOException e) {
            LOG.info("The end of {} is not known: {}", partition, e.toString());
        }
    }

    @Override
    public void close() {
        if (fetcher != null) {
            fetcher.close();
            fetcher = null;
        }
    }
}
