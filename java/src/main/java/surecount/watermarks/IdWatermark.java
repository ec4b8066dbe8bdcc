package surecount.watermarks;

import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.runtime.execution.Environment;
import surecount.ids.IdSenders;
import surecount.source.Progress;

/**
 * The watermark by which inline deduplication forgets ids. It is a second {@link SubtaskWatermark}, without the clock:
 * after a long silence, that would put the records of a backlog beyond the horizon.
 */
final class IdWatermark implements AutoCloseable {

    private final PartitionWatermarks partitions;
    private final Progress progress;
    private final Peers peers;
    private final SubtaskWatermark watermark;

    public IdWatermark(Watermarks settings, Environment task, Progress progress) {
        this.progress = progress;
        partitions = settings.start();
        peers = settings.peers(task);
        peers.start();
        watermark = new SubtaskWatermark(partitions, progress, peers, settings.idleAfterMs());
    }

    public void observe(TopicPartition partition, long timeMs, long newestMs, long nowMs, long waitedMs) {
        partitions.observe(partition, timeMs, newestMs, nowMs, waitedMs);
    }

    public void tick(long nowMs, boolean isFetching) {
        partitions.tick(nowMs, isFetching);
        watermark.tick();
    }

    /** Returns the watermark, or {@link IdSenders#IGNORED} for a subtask without partitions. */
    public long current() {
        return !progress.hasPartitions() && partitions.isSilent() ? IdSenders.IGNORED : watermark.current();
    }

    @Override
    public void close() {
        peers.close();
    }
}
