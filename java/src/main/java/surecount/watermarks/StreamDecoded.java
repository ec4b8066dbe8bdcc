package surecount.watermarks;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.typeutils.base.LongSerializer;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.runtime.state.StateInitializationContext;
import org.apache.flink.runtime.state.StateSnapshotContext;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.types.Row;
import surecount.batches.WholeValues;
import surecount.ids.IdPieces;
import surecount.ids.IdSenders;
import surecount.outputs.Outgoing;
import surecount.records.DecodedRows;
import surecount.records.RecordBatchLayout;
import surecount.workers.ChannelWatch;

/**
 * Routes the output of decoding like {@link Decoded}, for a user's stream.
 *
 * <p>All that a subtask gets counts as one partition of {@link PartitionWatermarks}. Nobody can be asked for unread
 * records, so a silent subtask is idle at once. Records that come later than that are late, and become corrections.
 */
public final class StreamDecoded extends AbstractStreamOperator<Row> implements OneInputStreamOperator<Row, Row> {

    private static final long serialVersionUID = 1L;

    private static final TopicPartition STREAM = new TopicPartition("", 0);

    private final Watermarks watermarks;
    private final String limitName;
    private final int buckets;
    private IdPieces pieces;

    private transient ListState<Long> newestState;
    private transient PartitionWatermarks times;
    private transient ChannelWatch watch;
    private transient WholeValues wholes;
    private transient int batch;
    private transient WatermarkPace pace;
    private transient long wanted;
    private transient long sent;
    private transient long newestSeenMs;
    private transient boolean isOutputIdle;

    /**
     * If {@code watermarks} is null, the operator forwards those of the stream. It tells all {@code buckets} the newest
     * event time of its snapshot, as in {@link Watermarks#tellingNewestTo}.
     */
    public StreamDecoded(Watermarks watermarks, String limitName, int buckets) {
        this.buckets = buckets;
        this.limitName = limitName;
        this.watermarks = watermarks;
    }

    /** The rows of buckets are pieces for inline deduplication. Returns this. */
    public StreamDecoded sendingIds(IdPieces pieces) {
        this.pieces = pieces;
        return this;
    }

    @Override
    public void initializeState(StateInitializationContext context) throws Exception {
        super.initializeState(context);
        if (pieces != null) {
            pieces.start(getContainingTask(), context.isRestored(), output);
        }
        newestState = context.getOperatorStateStore()
                .getListState(new ListStateDescriptor<>("newest", LongSerializer.INSTANCE));
        newestSeenMs = PartitionWatermarks.NONE;
        newestState.get().forEach(ms -> newestSeenMs = Math.max(newestSeenMs, ms));
        if (watermarks != null) {
            times = watermarks.start();
            newestState.get().forEach(times::restore);
        }
        pace = WatermarkPace.start(getContainingTask().getEnvironment(), limitName, context.getOperatorStateStore());
    }

    @Override
    public void snapshotState(StateSnapshotContext context) throws Exception {
        super.snapshotState(context);
        newestState.update(List.of(times == null ? newestSeenMs : times.newest()));
        pace.snapshot();
    }

    @Override
    public void open() throws Exception {
        super.open();
        watch = ChannelWatch.start(getContainingTask());
        wholes = WholeValues.of(getContainingTask());
        sent = PartitionWatermarks.NONE;
        wanted = PartitionWatermarks.NONE;
        if (times != null) {
            // Without a partition, it would be silent sooner than source.idle_after, while a source is still starting.
            times.observe(STREAM, PartitionWatermarks.NONE, PartitionWatermarks.NONE, now());
        }
        tellNewest();
        tick(0);
    }

    @Override
    public void close() throws Exception {
        if (pace != null) {
            pace.close();
        }
        if (watch != null) {
            watch.close();
        }
        super.close();
    }

    private long now() {
        return getProcessingTimeService().getCurrentProcessingTime();
    }

    /** It precedes all records, watermarks and barriers. */
    private void tellNewest() {
        byte[] newest = RecordBatchLayout.buffer(Long.BYTES).putLong(newestSeenMs).array();
        for (int bucket = 0; bucket < buckets; bucket++) {
            output.collect(new StreamRecord<>(Row.of(bucket, newest), 0));
        }
    }

    private void tick(long scheduledMs) {
        if (sent < Long.MAX_VALUE) {
            if (times == null) {
                boolean wasIdle = isOutputIdle;
                send(wanted);
                setIdle(wasIdle);
            } else {
                times.tick(now(), true);
                advance();
            }
            if (pieces != null) {
                pieces.tell(isOutputIdle ? IdSenders.IGNORED : times == null ? wanted : times.watermark(STREAM));
            }
            getProcessingTimeService().registerTimer(now() + Decoded.TICK_MS, this::tick);
        }
    }

    @Override
    public void processElement(StreamRecord<Row> element) {
        int number = (Integer) element.getValue().getField(0);
        byte[] bytes = (byte[]) element.getValue().getField(1);
        if (number >= 0) {
            output.collect(pieces == null ? element : pieces.completed(element, batch));
        } else if (number == DecodedRows.REJECTS) {
            Outgoing.rejects(
                    bytes,
                    (recordBatch, start, size) -> wholes.value(batch, recordBatch, start, size),
                    reject -> output.collect(Outgoing.REJECTS, new StreamRecord<>(reject)));
        } else if (number == DecodedRows.END) {
            end(RecordBatchLayout.view(bytes));
        }
    }

    private void end(ByteBuffer from) {
        int ended = from.getInt();
        if (ended != batch) {
            throw new IllegalStateException("got the end of batch " + ended + ", but expected batch " + batch);
        }
        wholes.drop(batch++);
        pace.decoded(from.getInt(from.limit() - Integer.BYTES), now());
        for (int entries = from.getInt(); entries > 0; entries--) {
            from.getLong(); // topic and partition
            long timeMs = from.getLong();
            long newestMs = from.getLong();
            newestSeenMs = Math.max(newestSeenMs, newestMs);
            if (times != null) {
                times.observe(STREAM, timeMs, newestMs, now());
            }
        }
        if (times != null) {
            advance();
        }
    }

    private void advance() {
        send(times.proposal());
        setIdle(times.isSilent());
    }

    /** Makes the output active first, because Flink drops watermarks of an idle output. */
    private void send(long proposal) {
        wanted = Math.max(wanted, proposal);
        // The end of a user's stream cannot wait.
        long watermark = wanted == Long.MAX_VALUE ? wanted : pace.allow(wanted, now());
        if (watermark > sent) {
            sent = watermark;
            setIdle(false);
            output.emitWatermark(new Watermark(watermark));
        }
    }

    private void setIdle(boolean isIdle) {
        if (isIdle != isOutputIdle) {
            isOutputIdle = isIdle;
            output.emitWatermarkStatus(isIdle ? WatermarkStatus.IDLE : WatermarkStatus.ACTIVE);
        }
    }

    /** {@code Batcher} has dropped the watermarks that do not count. */
    @Override
    public void processWatermark(Watermark watermark) throws IOException {
        if (watermark.getTimestamp() == Long.MAX_VALUE) {
            NewestTime.exchange(getContainingTask().getEnvironment(), limitName, newestSeenMs);
            if (pieces != null) {
                pieces.end();
            }
        }
        send(watermark.getTimestamp());
    }

    @Override
    public void processWatermarkStatus(WatermarkStatus status) {
        setIdle(status.isIdle());
    }
}
