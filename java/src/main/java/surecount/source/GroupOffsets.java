package surecount.source;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.function.Supplier;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.runtime.execution.SuppressRestartsException;

/**
 * Replaces the mark "at the group's offset" in splits by that offset.
 *
 * <p>The connector keeps the mark in all snapshots until the partition has a record, and commits nothing for it. Brokers
 * forget the offset after 7 days, and the job could then not restart.
 */
final class GroupOffsets {

    private GroupOffsets() {}

    /** {@code committed} is only asked if a split has the mark. A missing offset fails the job without a restart. */
    static List<KafkaPartitionSplit> resolved(
            List<KafkaPartitionSplit> splits, Supplier<Map<TopicPartition, OffsetAndMetadata>> committed) {
        if (splits.stream().noneMatch(GroupOffsets::hasMark)) {
            return splits;
        }
        Map<TopicPartition, OffsetAndMetadata> offsets = committed.get();
        List<KafkaPartitionSplit> resolved = new ArrayList<>();
        for (KafkaPartitionSplit split : splits) {
            resolved.add(hasMark(split) ? at(split, offsets.get(split.getTopicPartition())) : split);
        }
        return resolved;
    }

    /** Returns the committed offsets of a group. */
    static Map<TopicPartition, OffsetAndMetadata> ask(Admin admin, String group) {
        try {
            return admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
        } catch (ExecutionException e) {
            throw new IllegalStateException("the offsets of the group " + group + " cannot be read", e.getCause());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("interrupted while asking for the offsets of " + group, e);
        }
    }

    private static boolean hasMark(KafkaPartitionSplit split) {
        return split.getStartingOffset() == KafkaPartitionSplit.COMMITTED_OFFSET;
    }

    private static KafkaPartitionSplit at(KafkaPartitionSplit split, OffsetAndMetadata committed) {
        if (committed == null) {
            throw new SuppressRestartsException(new IllegalStateException(split.getTopicPartition()
                    + " is to be read from the offset of the job's group, which the brokers do not have;"
                    + " `surecount start` sets it again from the run ledger"));
        }
        long stop = split.getStoppingOffset().orElse(KafkaPartitionSplit.NO_STOPPING_OFFSET);
        return new KafkaPartitionSplit(split.getTopicPartition(), committed.offset(), stop);
    }
}
