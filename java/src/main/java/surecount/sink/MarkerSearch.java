package surecount.sink;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.SortedMap;
import java.util.TreeMap;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;
import surecount.snapshots.StoredTopic;

/**
 * Searches a topic for a transaction whose {@link Extent} is not known: for the marker that ended it, and its records.
 *
 * <p>The transactions of a job's last snapshot are near the end of its topics. So all partitions are read from their
 * ends backwards, in ranges that double. A partition is left at the transaction's first record, at an earlier epoch of
 * the producer, or at its beginning.
 */
final class MarkerSearch {

    private static final long FIRST_RANGE = 256;

    /** An old snapshot must not make a task read a large topic for hours. */
    private static final long MAX_BYTES = 1L << 30;

    private final StoredTopic topic;
    private final long producerId;
    private final int epoch;
    private final List<Partition> partitions = new ArrayList<>();
    private final Extent found = new Extent();
    private long range = FIRST_RANGE;
    private long bytes;

    MarkerSearch(StoredTopic topic, long producerId, int epoch) throws IOException {
        this.topic = topic;
        this.producerId = producerId;
        this.epoch = epoch;
        Map<Integer, Long> firsts = topic.firsts();
        topic.ends().forEach((number, end) -> partitions.add(new Partition(number, firsts.getOrDefault(number, 0L), end)));
    }

    /** Returns COMMITTED, ABORTED or UNKNOWN. One partition with the marker is enough. */
    Outcome outcome() throws IOException {
        do {
            for (Partition partition : partitions) {
                Outcome outcome = Outcome.byPartition(partition.ofProducer.values(), epoch);
                if (outcome != Outcome.UNKNOWN) {
                    return outcome;
                }
            }
        } while (readEarlier());
        return Outcome.UNKNOWN;
    }

    /** Returns the records of the transaction that the topic still has. */
    Extent extent() throws IOException {
        boolean hasRead = true;
        while (hasRead) {
            hasRead = readEarlier();
        }
        return found;
    }

    /** Returns whether the topic has all records of the transaction, as far as that shows. */
    boolean isWhole() throws IOException {
        return extent().records() > 0 && partitions.stream().allMatch(Partition::isWhole);
    }

    /** Reads one more range of each partition. Returns false if the search has ended. */
    private boolean readEarlier() throws IOException {
        List<Partition> left = partitions.stream().filter(partition -> !partition.isSearched()).toList();
        if (left.isEmpty() || bytes >= MAX_BYTES) {
            return false;
        }
        for (Partition partition : left) {
            partition.readEarlier();
        }
        range *= 2;
        return true;
    }

    private final class Partition {
        private final int number;
        private final long first;
        private final SortedMap<Long, Outcome.Batch> ofProducer = new TreeMap<>();
        private long readFrom;
        private boolean hasFirstRecord;

        Partition(int number, long first, long end) {
            this.number = number;
            this.first = first;
            this.readFrom = end;
        }

        boolean isSearched() {
            return readFrom <= first || hasFirstRecord || hasEarlierEpoch();
        }

        private boolean hasEarlierEpoch() {
            return ofProducer.values().stream().anyMatch(batch -> batch.epoch() < epoch);
        }

        /**
         * Retention deletes from the front. So nothing is missing after the first record or an earlier epoch. Without
         * either, the partition's oldest batch must not be the rest of the transaction: its records, or their marker.
         */
        boolean isWhole() {
            if (hasFirstRecord || hasEarlierEpoch() || ofProducer.isEmpty()) {
                return true;
            }
            Outcome.Batch oldest = ofProducer.get(ofProducer.firstKey());
            int lastEpoch = oldest.content() == StoredTopic.Content.RECORDS ? epoch : epoch + 1;
            return oldest.epoch() > lastEpoch || oldest.content() == StoredTopic.Content.COMMIT;
        }

        void readEarlier() throws IOException {
            long until = readFrom;
            readFrom = Math.max(first, until - range);
            topic.read(number, readFrom, until, this::note);
        }

        private boolean note(RecordBatch batch) {
            bytes += batch.sizeInBytes();
            StoredTopic.Content content = batch.producerId() == producerId ? StoredTopic.contentOf(batch) : null;
            // A batch at the edge of a range is read twice.
            if (content != null && !ofProducer.containsKey(batch.baseOffset())) {
                ofProducer.put(batch.baseOffset(), new Outcome.Batch(batch.producerEpoch(), content));
                if (content == StoredTopic.Content.RECORDS && batch.producerEpoch() == epoch) {
                    found.add(number, batch.baseOffset(), batch.lastOffset(), batch.nextOffset() - batch.baseOffset());
                    // Each epoch numbers its records from 0, in each partition.
                    hasFirstRecord |= batch.baseSequence() == 0 && batch.baseOffset() >= first;
                }
            }
            return bytes < MAX_BYTES;
        }
    }
}
