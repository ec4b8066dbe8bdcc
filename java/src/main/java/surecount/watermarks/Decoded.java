package surecount.watermarks;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.typeutils.base.LongSerializer;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.runtime.state.StateInitializationContext;
import org.apache.flink.runtime.state.StateSnapshotContext;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.types.Row;
import surecount.batches.BatchSchedule;
import surecount.batches.WholeValues;
import surecount.batches.Withheld;
import surecount.ids.IdPieces;
import surecount.outputs.Outgoing;
import surecount.records.DecodedRows;
import surecount.records.FoundTopics;
import surecount.records.RecordBatchLayout;
import surecount.source.Fetches;
import surecount.source.Progress;
import surecount.workers.ChannelWatch;
import surecount.workers.WaitNote;

/**
 * Routes the output of decoding, and makes the watermarks. It gets rows of a number and bytes:
 *
 * <ul>
 *   <li>0 or more: a bucket, and accepted records for it, which go to the main output;
 *   <li>-1: a block of rejected records ({@link Outgoing}), which go to a side output;
 *   <li>-2: the end of a batch. Its bytes, little-endian: int32 number of the batch, int32 number of entries, and for
 *       each partition in the batch an entry: int32 number of the topic, int32 partition, int64 time for the watermark,
 *       int64 newest event time. {@link PartitionWatermarks#NONE} stands for no time. Then int32 number of record
 *       batches.
 * </ul>
 *
 * <p>Every batch ends with such a row, in order. The operator sends a watermark after the records of the batch that
 * advances it, and as time passes ({@link SubtaskWatermark}). Only a subtask without partitions tells Flink that it is
 * idle. State contains the newest event time, from which the clock continues after a restart, and that of the {@link
 * WatermarkPace}.
 */
public final class Decoded extends AbstractStreamOperator<Row> implements OneInputStreamOperator<Row, Row> {

    private static final long serialVersionUID = 1L;

    static final long TICK_MS = 200;

    private final ArrayList<String> topics;
    private final Watermarks watermarks;
    private String noteName;
    private String limitName;
    private IdPieces pieces;

    private transient WaitNote note;
    private transient ListState<Long> newestState;
    private transient ChannelWatch watch;
    private transient WholeValues wholes;
    private transient PartitionWatermarks partitionWatermarks;
    private transient Progress progress;
    private transient BatchSchedule.Seen seen;
    private transient Peers peers;
    private transient WatermarkPace pace;
    private transient SubtaskWatermark subtaskWatermark;
    private transient IdWatermark ofIds;
    private transient String clientId;
    private transient Map<TopicPartition, Split> splits;
    private transient int batch;
    private transient long sent;
    private transient long newestSeenMs;
    private transient boolean isOutputIdle;
    private transient boolean isEnded;
    private transient boolean hasToldNewest;

    /** Metrics of a partition, named like those of Flink's sources. Another thread reads them. */
    private static final class Split {
        private volatile long watermark = PartitionWatermarks.NONE;
        private volatile boolean isIdle;
        private volatile long aheadMs;
    }

    /**
     * If {@code watermarks} is null, the operator makes no watermarks, and its output is idle until the final
     * watermark.
     */
    public Decoded(List<String> topics, Watermarks watermarks) {
        this.topics = new ArrayList<>(topics);
        this.watermarks = watermarks;
    }

    /** Reports why decoding waits, from the {@link WaitNote} of this name, unless that is null. Returns this. */
    public Decoded reporting(String noteName) {
        this.noteName = noteName;
        return this;
    }

    /** Paces the watermark for the {@link ClosingReporter} of this name. Returns this. */
    public Decoded limitedBy(String limitName) {
        this.limitName = limitName;
        return this;
    }

    /** The rows of buckets are pieces for inline deduplication. Returns this. */
    public Decoded sendingIds(IdPieces pieces) {
        this.pieces = pieces;
        return this;
    }

    @Override
    public void initializeState(StateInitializationContext context) throws Exception {
        super.initializeState(context);
        if (pieces != null) {
            pieces.start(getContainingTask(), context.isRestored(), output);
        }
        if (watermarks != null) {
            partitionWatermarks = watermarks.start();
            // Not a union list: Flink takes no checkpoint with one after a subtask has finished.
            newestState = context.getOperatorStateStore()
                    .getListState(new ListStateDescriptor<>("newest", LongSerializer.INSTANCE));
            if (context.isRestored()) {
                partitionWatermarks.restore(PartitionWatermarks.NONE);
            }
            for (long ms : newestState.get()) {
                partitionWatermarks.restore(ms);
            }
        }
        if (limitName != null) {
            pace = WatermarkPace.start(getContainingTask().getEnvironment(), limitName, context.getOperatorStateStore());
        }
    }

    @Override
    public void snapshotState(StateSnapshotContext context) throws Exception {
        super.snapshotState(context);
        if (partitionWatermarks != null) {
            newestState.update(List.of(partitionWatermarks.newest()));
        }
        if (pace != null) {
            pace.snapshot();
        }
    }

    @Override
    public void open() throws Exception {
        super.open();
        watch = ChannelWatch.start(getContainingTask());
        wholes = WholeValues.of(getContainingTask());
        progress = Progress.ofTask();
        seen = BatchSchedule.Seen.of(getContainingTask());
        if (pace != null) {
            progress.endOnlyIf(pace::isUnlimited);
        }
        splits = new HashMap<>();
        sent = PartitionWatermarks.NONE;
        newestSeenMs = watermarks == null ? PartitionWatermarks.NONE : partitionWatermarks.newest();
        if (watermarks != null) {
            clientId = watermarks.clientId(getRuntimeContext().getTaskInfo().getIndexOfThisSubtask());
            peers = watermarks.peers(getContainingTask().getEnvironment());
            peers.start();
            subtaskWatermark = new SubtaskWatermark(partitionWatermarks, progress, peers, watermarks.idleAfterMs());
            if (pieces != null) {
                ofIds = new IdWatermark(watermarks.withoutClock(), getContainingTask().getEnvironment(), progress);
            }
        }
        if (noteName != null) {
            note = new WaitNote(noteName, getRuntimeContext().getTaskInfo(), getMetricGroup());
        }
        tickIn(TICK_MS);
    }

    @Override
    public void close() throws Exception {
        if (watch != null) {
            watch.close();
        }
        if (note != null) {
            note.close();
        }
        if (peers != null) {
            peers.close();
        }
        if (ofIds != null) {
            ofIds.close();
        }
        if (pace != null) {
            pace.close();
        }
        super.close();
    }

    /** See {@link Watermarks#tellingNewestTo}. It precedes all records, watermarks and barriers. */
    private void tellNewest() {
        if (!hasToldNewest && watermarks != null) {
            hasToldNewest = true;
            byte[] newest = RecordBatchLayout.buffer(Long.BYTES).putLong(partitionWatermarks.newest()).array();
            for (int bucket = 0; bucket < watermarks.buckets(); bucket++) {
                output.collect(new StreamRecord<>(Row.of(bucket, newest), 0));
            }
        }
    }

    /** Results that the pace held back would be committed a whole checkpoint later, as after each recovery. */
    @Override
    public void prepareSnapshotPreBarrier(long checkpoint) {
        tellNewest();
        if (pace != null) {
            pace.release();
            send();
        }
    }

    private void tickIn(long ms) {
        long next = getProcessingTimeService().getCurrentProcessingTime() + ms;
        getProcessingTimeService().registerTimer(next, this::tick);
    }

    private void tick(long scheduledMs) {
        if (isEnded) {
            return;
        }
        tellNewest();
        if (partitionWatermarks == null) {
            setIdle(true);
            return;
        }
        long nowMs = getProcessingTimeService().getCurrentProcessingTime();
        long countedMs = partitionWatermarks.tick(nowMs, Fetches.isFetching(clientId, nowMs));
        progress.pass(countedMs);
        subtaskWatermark.tick();
        send();
        if (ofIds != null) {
            ofIds.tick(nowMs, Fetches.isFetching(clientId, nowMs));
            pieces.tell(ofIds.current());
        }
        splits.forEach((partition, split) -> {
            split.watermark = partitionWatermarks.watermark(partition);
            split.isIdle = subtaskWatermark.isIdle(partition);
            split.aheadMs = partitionWatermarks.leadMs(partition);
        });
        tickIn(TICK_MS);
    }

    @Override
    public void processElement(StreamRecord<Row> element) {
        tellNewest();
        Row row = element.getValue();
        int number = (Integer) row.getField(0);
        if (number >= 0) {
            output.collect(pieces == null ? element : pieces.completed(element, batch));
            return;
        }
        byte[] bytes = (byte[]) row.getField(1);
        switch (number) {
            case DecodedRows.REJECTS:
                Outgoing.rejects(
                        bytes,
                        (recordBatch, start, size) -> wholes.value(batch, recordBatch, start, size),
                        this::reject);
                break;
            case DecodedRows.END:
                end(RecordBatchLayout.view(bytes));
                break;
            default:
                throw new IllegalStateException("unknown kind of row: " + number);
        }
    }

    private void reject(byte[][] record) {
        output.collect(Outgoing.REJECTS, new StreamRecord<>(Withheld.restore(record, wholes::endingWith)));
    }

    private void end(ByteBuffer from) {
        int ended = from.getInt();
        if (ended != batch) {
            throw new IllegalStateException("got the end of batch " + ended + ", but expected batch " + batch);
        }
        wholes.drop(batch);
        batch++;
        int entries = from.getInt();
        int recordBatches = from.getInt(from.limit() - Integer.BYTES);
        progress.decoded(recordBatches);
        if (partitionWatermarks == null) {
            return;
        }
        long nowMs = getProcessingTimeService().getCurrentProcessingTime();
        if (pace != null && pace.decoded(recordBatches, nowMs)) {
            getProcessingTimeService().registerTimer(nowMs + WatermarkPace.QUIET_MS, now -> sendIfLast(ended));
        }
        for (int i = 0; i < entries; i++) {
            int number = from.getInt();
            String topic = number < 0 ? FoundTopics.name(number) : topics.get(number);
            TopicPartition partition = new TopicPartition(topic, from.getInt());
            long timeMs = from.getLong();
            long newestMs = from.getLong();
            newestSeenMs = Math.max(newestSeenMs, newestMs);
            long waitedMs = progress.sinceArrivalMs(partition);
            partitionWatermarks.observe(partition, timeMs, newestMs, nowMs, waitedMs);
            if (ofIds != null) {
                ofIds.observe(partition, timeMs, newestMs, nowMs, waitedMs);
            }
            splits.computeIfAbsent(partition, this::split);
        }
        if (ofIds != null) {
            pieces.tell(ofIds.current());
        }
        send();
    }

    /** At the end of a backlog, its results do not wait for the pace. */
    private void sendIfLast(int ended) {
        if (batch == ended + 1 && progress.hasDecodedAll()) {
            pace.release();
            send();
        }
    }

    private Split split(TopicPartition partition) {
        Split split = new Split();
        MetricGroup group = getMetricGroup().addGroup("split", partition.toString()).addGroup("watermark");
        group.gauge("currentWatermark", () -> split.watermark);
        group.gauge("idleTimeMsPerSecond", () -> split.isIdle ? 1000L : 0L);
        group.gauge("aheadMs", () -> split.aheadMs);
        return split;
    }

    private void send() {
        if (isEnded) {
            return;
        }
        long watermark = subtaskWatermark.current();
        if (pace != null) {
            // The last watermark of a bounded input would close all windows at once, so the input ends after them.
            long wanted = progress.waitsToEnd() ? Long.MAX_VALUE : watermark;
            watermark = pace.allow(wanted, getProcessingTimeService().getCurrentProcessingTime());
            if (watermark == Long.MAX_VALUE) {
                progress.end();
                return;
            }
        }
        if (watermark > sent) {
            send(new Watermark(watermark));
            sent = watermark;
            seen.set(watermark, getProcessingTimeService().getCurrentProcessingTime());
        }
        setIdle(!progress.hasPartitions() && partitionWatermarks.isSilent());
    }

    /** Makes the output active first, because Flink drops watermarks of an idle output. */
    private void send(Watermark watermark) {
        setIdle(false);
        output.emitWatermark(watermark);
    }

    private void setIdle(boolean isIdle) {
        if (isIdle != isOutputIdle) {
            isOutputIdle = isIdle;
            output.emitWatermarkStatus(isIdle ? WatermarkStatus.IDLE : WatermarkStatus.ACTIVE);
        }
    }

    @Override
    public void processWatermark(Watermark watermark) throws IOException {
        if (watermark.getTimestamp() == Long.MAX_VALUE) {
            tellNewest();
            isEnded = true;
            if (limitName != null) {
                NewestTime.exchange(getContainingTask().getEnvironment(), limitName, newestSeenMs);
            }
            if (ofIds != null) {
                pieces.end();
            }
            send(watermark);
        }
    }

    @Override
    public void processWatermarkStatus(WatermarkStatus status) {}
}
