package surecount;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Node;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartitionInfo;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.ControlRecordType;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.Record;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;

/**
 * Searches a topic for the marker that ended a transaction. One partition with it is enough.
 *
 * <p>The transactions of a job's last snapshot are near the end of its topics. So all partitions are read from their
 * ends backwards, in ranges that double. A partition is left at an earlier epoch of the producer, or at its beginning.
 */
final class MarkerSearch implements AutoCloseable {

    private static final long FIRST_RANGE = 256;

    /** An old snapshot must not make a task read a large topic for hours. */
    private static final long MAX_BYTES = 1L << 30;

    private final Admin admin;
    private final BatchFetcher fetcher;
    private final long producerId;
    private final int epoch;
    private long bytes;

    MarkerSearch(Admin admin, Properties properties, long producerId, int epoch) {
        this.admin = admin;
        this.fetcher = new BatchFetcher(properties);
        this.producerId = producerId;
        this.epoch = epoch;
    }

    /** Returns COMMITTED, ABORTED or UNKNOWN. */
    Outcome in(String topic) throws IOException, InterruptedException, ExecutionException {
        List<Partition> left = partitions(topic);
        for (long range = FIRST_RANGE; !left.isEmpty() && bytes < MAX_BYTES; range *= 2) {
            for (Partition partition : left) {
                partition.readEarlier(range);
                Outcome found = Outcome.byPartition(partition.ofProducer.values(), epoch);
                if (found != Outcome.UNKNOWN) {
                    return found;
                }
            }
            left.removeIf(Partition::isSearched);
        }
        return Outcome.UNKNOWN;
    }

    private List<Partition> partitions(String topic) throws InterruptedException, ExecutionException {
        Map<TopicPartition, Node> leaders = new HashMap<>();
        try {
            var described = admin.describeTopics(List.of(topic)).allTopicNames().get();
            for (TopicPartitionInfo info : described.get(topic).partitions()) {
                leaders.put(new TopicPartition(topic, info.partition()), info.leader());
            }
        } catch (ExecutionException e) {
            if (!(e.getCause() instanceof UnknownTopicOrPartitionException)) {
                throw e;
            }
        }
        Map<TopicPartition, Long> firsts = offsets(leaders.keySet(), OffsetSpec.earliest());
        Map<TopicPartition, Long> ends = offsets(leaders.keySet(), OffsetSpec.latest());
        List<Partition> found = new ArrayList<>();
        leaders.forEach((name, leader) -> found.add(new Partition(name, leader, firsts.get(name), ends.get(name))));
        return found;
    }

    private Map<TopicPartition, Long> offsets(Iterable<TopicPartition> partitions, OffsetSpec which)
            throws InterruptedException, ExecutionException {
        Map<TopicPartition, OffsetSpec> asked = new HashMap<>();
        partitions.forEach(partition -> asked.put(partition, which));
        Map<TopicPartition, Long> found = new HashMap<>();
        admin.listOffsets(asked).all().get().forEach((partition, info) -> found.put(partition, info.offset()));
        return found;
    }

    @Override
    public void close() {
        fetcher.close();
    }

    private final class Partition {
        private final TopicPartition name;
        private final Node leader;
        private final long first;
        private final SortedMap<Long, Outcome.Batch> ofProducer = new TreeMap<>();
        private long readFrom;

        Partition(TopicPartition name, Node leader, long first, long end) {
            this.name = name;
            this.leader = leader;
            this.first = first;
            this.readFrom = end;
        }

        boolean isSearched() {
            return readFrom <= first || ofProducer.values().stream().anyMatch(batch -> batch.epoch() < epoch);
        }

        /** Reads up to {@code range} offsets before those that it has read. */
        void readEarlier(long range) throws IOException {
            long until = readFrom;
            readFrom = Math.max(first, until - range);
            long next = readFrom;
            while (next < until && bytes < MAX_BYTES) {
                long asked = next;
                for (RecordBatch batch : fetcher.fetch(leader, name, asked)) {
                    note(batch);
                    next = batch.nextOffset();
                }
                if (next <= asked) {
                    return; // compaction has removed the rest
                }
            }
        }

        private void note(RecordBatch batch) {
            bytes += batch.sizeInBytes();
            if (batch.producerId() != producerId) {
                return;
            }
            if (!batch.isControlBatch()) {
                add(batch, Outcome.Content.RECORDS);
                return;
            }
            for (Record marker : batch) { // compaction may have left the batch empty
                ControlRecordType type = ControlRecordType.parse(marker.key());
                if (type == ControlRecordType.COMMIT) {
                    add(batch, Outcome.Content.COMMIT);
                } else if (type == ControlRecordType.ABORT) {
                    add(batch, Outcome.Content.ABORT);
                }
            }
        }

        private void add(RecordBatch batch, Outcome.Content content) {
            ofProducer.put(batch.baseOffset(), new Outcome.Batch(batch.producerEpoch(), content));
        }
    }
}
