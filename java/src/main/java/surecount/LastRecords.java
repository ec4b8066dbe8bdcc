package surecount;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;

/** The last record that a source's task has passed on of each partition, for its snapshots. */
final class LastRecords {

    static final String REPLACED = "records_replaced";

    private final Start start;
    private final Map<TopicPartition, LastRecord> emitted = new HashMap<>();

    LastRecords(Start start) {
        this.start = start;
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
