package surecount.source;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.util.FlinkRuntimeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import surecount.batches.LastRecord;
import surecount.snapshots.Start;
import surecount.snapshots.StoredTopic;

/** The last record that a source's task has passed on of each partition, for its snapshots. */
final class LastRecords {

    private static final Logger LOG = LoggerFactory.getLogger(LastRecords.class);

    static final String REPLACED = "records_replaced";

    private final Start start;
    private final Function<String, StoredTopic> topics;
    private final Map<TopicPartition, LastRecord> emitted = new HashMap<>();

    /** {@code topics} opens a topic by its name. It is null for a relay, which starts also while its cluster is down. */
    LastRecords(Start start, Function<String, StoredTopic> topics) {
        this.start = start;
        this.topics = topics;
    }

    /** Takes the last record of a restored split. Returns the split without it if the user accepts other records. */
    KafkaPartitionSplit restore(KafkaPartitionSplit split) {
        if (!(split instanceof CheckedSplit checked)) {
            return split;
        }
        if (start.accepts(REPLACED, checked.start) || start.accepts("topic_made_anew", checked.start)) {
            long stop = split.getStoppingOffset().orElse(KafkaPartitionSplit.NO_STOPPING_OFFSET);
            return new KafkaPartitionSplit(split.getTopicPartition(), split.getStartingOffset(), stop);
        }
        emitted.put(split.getTopicPartition(), checked.last);
        return split;
    }

    /**
     * Checks the splits of the snapshot that the job is started from, so that whoever starts it never sees it run. {@link
     * InputCheck} would find the same at the first fetch, and does so if Kafka does not answer now.
     */
    void checkStart(List<KafkaPartitionSplit> splits) {
        Map<String, List<CheckedSplit>> byTopic = new HashMap<>();
        for (KafkaPartitionSplit split : splits) {
            if (topics != null && split instanceof CheckedSplit checked && !checked.start.equals(start.id())) {
                byTopic.computeIfAbsent(split.getTopic(), unseen -> new ArrayList<>()).add(checked);
            }
        }
        byTopic.forEach((name, ofTopic) -> {
            try (StoredTopic topic = topics.apply(name)) {
                check(topic, ofTopic);
            } catch (IOException e) {
                LOG.info("The last records of {} cannot be checked yet: {}", name, e.toString());
            }
        });
    }

    private static void check(StoredTopic topic, List<CheckedSplit> splits) throws IOException {
        Map<Integer, Long> firsts = topic.firsts();
        for (CheckedSplit split : splits) {
            long offset = split.last.offset();
            if (offset >= firsts.getOrDefault(split.getPartition(), Long.MAX_VALUE)) {
                topic.read(split.getPartition(), offset, offset + 1, batch -> {
                    if (split.last.differsFrom(batch)) {
                        throw loss(split.last, split.getTopicPartition(), true);
                    }
                    return false;
                });
            }
        }
    }

    /** Says that Kafka no longer has a record. With {@code isCounted}, a checkpoint has it, and the job ends. */
    static RuntimeException loss(LastRecord last, TopicPartition partition, boolean isCounted) {
        String found = partition.topic() + " partition " + partition.partition() + " no longer has the record that the job"
                + " has read at offset " + last.offset()
                + ": a broker has lost records, or the topic was deleted and recreated";
        if (!isCounted) {
            // The connector would take an IllegalStateException of a poll for an empty assignment, and go on.
            return new FlinkRuntimeException(found + "; the job restarts from its last checkpoint");
        }
        return Start.refusal(found + ", so the job would skip the new records that get those offsets; raise `generation`,"
                + " and `surecount rebuild PIPELINE --reason TEXT` counts what Kafka has now; or start with --accept "
                + REPLACED + ", and the skipped records are never counted");
    }

    void emitted(TopicPartition partition, ConsumerRecord<byte[], byte[]> record) {
        LastRecord last = LastRecord.of(record);
        if (last != null) {
            emitted.put(partition, last);
        }
    }

    /** Returns the splits of a snapshot, with their last records. */
    List<KafkaPartitionSplit> addedTo(List<KafkaPartitionSplit> splits) {
        List<KafkaPartitionSplit> checked = new ArrayList<>();
        for (KafkaPartitionSplit split : splits) {
            LastRecord last = emitted.get(split.getTopicPartition());
            checked.add(last == null ? split : new CheckedSplit(split, last, start.id()));
        }
        return checked;
    }
}
