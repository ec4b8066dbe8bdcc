package surecount.buckets;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.flink.runtime.state.StateInitializationContext;
import org.apache.flink.runtime.state.StateSnapshotContext;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.BoundedOneInput;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.api.operators.Output;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.types.Row;
import surecount.base.JobClassLoader;
import surecount.batches.Batcher;
import surecount.batches.Deadline;
import surecount.ids.IdSenders;
import surecount.records.RecordBatchLayout;
import surecount.watermarks.ClosedWindows;
import surecount.watermarks.PartitionWatermarks;

/**
 * Precedes a keyed Python operator, and gives it the pieces of all senders as one element for each bucket. So its work
 * does not grow with the number of senders. It gets rows of a bucket and a piece, and sends rows of a key and bytes.
 *
 * <ul>
 *   <li>A <em>flush</em> sends all that is held: after some time, at a size, when a window can close, before a barrier,
 *       and at the end of the input. So no piece is ever in state.
 *   <li>The senders of a backlog are not in step, and nobody waits for them. So pieces wait longer, until one comes
 *       whose timestamp is {@link Batcher#LAST}.
 *   <li>The pieces of a bucket are concatenated in their order. A <em>signal</em> stays an element of its own, in its
 *       place: an event time of 8 bytes, or markers, which begin with a negative int64.
 *   <li>A watermark follows the pieces that came before it. While none are held, it passes at once.
 *   <li>The timestamp of an element is {@link Batcher#MORE}. That of the last one of a flush is {@link Batcher#LAST}, or
 *       {@link #FLUSHED} if the bundle should continue.
 * </ul>
 */
public final class PieceGatherer extends AbstractStreamOperator<Row>
        implements OneInputStreamOperator<Row, Row>, BoundedOneInput {

    private static final long serialVersionUID = 1L;

    static final long FLUSHED = 2;

    /** The most that is held, unless a single piece is larger. */
    static final int MAX_BYTES = 12 << 20;

    /** A bundle ends with the flush that brings it to this size. It is in direct memory, and its output on the heap. */
    static final int MAX_SENT_BYTES = 20 << 20;

    /** A watermark that moves by more is catching up, and nobody waits for the windows that it closes. */
    static final long LIVE_STEP_MS = 30_000;

    /** The pieces of a backlog wait so much longer for each further sender, up to the second limit. */
    static final long SENDER_MS = 1_000;

    static final long BACKLOG_MS = 5_000;

    private final Placement placement;
    private final long maxMs;
    private boolean isOfIds;
    private long closingMs;
    private String closingName;

    private transient ClosedWindows closed;
    private transient Map<Integer, List<byte[]>> held;
    private transient long bytes;
    private transient long sentBytes;
    private transient Deadline deadline;
    private transient long backlogMs;
    private transient long heldSinceMs;
    private transient boolean holdsLast;
    private transient Watermark heldWatermark;
    private transient long lastWatermarkMs;

    private transient IdSenders idSenders;
    private transient BitSet touched;

    /** The ids' watermark when the first held piece came. By a later one, that piece could be too old. */
    private transient long idWatermark;

    /** A piece waits up to {@code maxMs} for those of other senders. */
    public PieceGatherer(Placement placement, long maxMs) {
        this.placement = placement;
        this.maxMs = maxMs;
    }

    /**
     * Precedes inline deduplication. The pieces of {@link IdSenders} stay here, and each element begins with the ids'
     * watermark as an int64. Each bucket gets an element after a start, if only an empty one. Returns this.
     */
    public PieceGatherer ofIds() {
        isOfIds = true;
        return this;
    }

    /** Windows end only at multiples of {@code closingMs}. That is 0 for a job without windows. Returns this. */
    public PieceGatherer closingAt(long closingMs) {
        this.closingMs = closingMs;
        return this;
    }

    /** Precedes the windows step, and keeps its {@link ClosedWindows}. The name is {@code Decoded.limitedBy}'s. Returns this. */
    public PieceGatherer ofWindows(String closingName) {
        this.closingName = closingName;
        return this;
    }

    @Override
    public void setup(StreamTask<?, ?> task, StreamConfig config, Output<StreamRecord<Row>> output) {
        JobClassLoader.releaseAtEnd(task.getEnvironment().getUserCodeClassLoader());
        super.setup(task, config, output);
    }

    @Override
    public void initializeState(StateInitializationContext context) throws Exception {
        super.initializeState(context);
        placement.keep(context);
        if (closingName != null) {
            closed = new ClosedWindows(context.getOperatorStateStore());
        }
    }

    @Override
    public void snapshotState(StateSnapshotContext context) throws Exception {
        super.snapshotState(context);
        if (closed != null) {
            closed.snapshot();
        }
    }

    @Override
    public void open() throws Exception {
        super.open();
        held = new TreeMap<>();
        lastWatermarkMs = PartitionWatermarks.NONE;
        deadline = new Deadline(getProcessingTimeService(), () -> flush(false));
        int senders = getRuntimeContext().getTaskInfo().getNumberOfParallelSubtasks();
        backlogMs = Math.min(SENDER_MS * (senders - 1), BACKLOG_MS);
        idSenders = new IdSenders();
        touched = new BitSet();
        if (closed != null) {
            signalAll(closed.atStart());
        }
    }

    private void signalAll(byte[] signal) {
        for (int bucket : placement.bucketsOf(getRuntimeContext().getTaskInfo())) {
            hold(bucket, signal);
        }
    }

    @Override
    public void processElement(StreamRecord<Row> element) {
        int bucket = (Integer) element.getValue().getField(0);
        byte[] piece = (byte[]) element.getValue().getField(1);
        if (!isOfIds || piece.length != IdSenders.BYTES) {
            hold(bucket, piece);
            if (piece.length > 0 && !isSignal(piece) && !holdsLast) {
                holdsLast = !element.hasTimestamp() || element.getTimestamp() == Batcher.LAST;
                long lastMs = heldSinceMs + backlogMs;
                deadline.set(maxMs + (holdsLast ? Math.min(nowMs(), lastMs) : lastMs));
            }
            return;
        }
        idSenders.note(piece);
        if (!touched.get(bucket)) {
            touched.set(bucket);
            hold(bucket, new byte[0]);
        }
    }

    private void hold(int bucket, byte[] piece) {
        if (bytes + piece.length > MAX_BYTES) {
            flush(true);
        }
        if (held.isEmpty()) {
            idWatermark = idSenders.watermark();
            heldSinceMs = nowMs();
            holdsLast = false;
            deadline.set(heldSinceMs + maxMs);
        }
        held.computeIfAbsent(bucket, any -> new ArrayList<>()).add(piece);
        bytes += piece.length;
    }

    private long nowMs() {
        return getProcessingTimeService().getCurrentProcessingTime();
    }

    private void flush(boolean isFull) {
        if (held.isEmpty()) {
            return;
        }
        List<Row> elements = new ArrayList<>();
        held.forEach((bucket, pieces) -> {
            runs(pieces).forEach(run -> elements.add(Row.of(placement.keyOf(bucket), joined(run))));
            pieces.clear();
        });
        sentBytes += bytes;
        boolean endsBundle = !isFull || sentBytes >= MAX_SENT_BYTES;
        if (endsBundle) {
            sentBytes = 0;
        }
        held.clear();
        bytes = 0;
        deadline.clear();
        int last = elements.size() - 1;
        for (int i = 0; i < last; i++) {
            output.collect(new StreamRecord<>(elements.set(i, null), Batcher.MORE));
        }
        output.collect(new StreamRecord<>(elements.get(last), endsBundle ? Batcher.LAST : FLUSHED));
        sendWatermark();
    }

    /** Cuts pieces before and after each signal. */
    private static List<List<byte[]>> runs(List<byte[]> pieces) {
        List<List<byte[]>> runs = new ArrayList<>();
        int first = 0;
        for (int end = 1; end <= pieces.size(); end++) {
            if (end == pieces.size() || isSignal(pieces.get(end - 1)) || isSignal(pieces.get(end))) {
                runs.add(pieces.subList(first, end));
                first = end;
            }
        }
        return runs;
    }

    private static boolean isSignal(byte[] piece) {
        return piece.length == Long.BYTES || piece.length > Long.BYTES && RecordBatchLayout.view(piece).getLong() < 0;
    }

    private byte[] joined(List<byte[]> run) {
        if (run.size() == 1 && !isOfIds) {
            return run.get(0);
        }
        int size = run.stream().mapToInt(piece -> piece.length).sum();
        ByteBuffer joined = RecordBatchLayout.buffer(isOfIds ? Long.BYTES + size : size);
        if (isOfIds) {
            joined.putLong(idWatermark);
        }
        run.forEach(joined::put);
        return joined.array();
    }

    private void sendWatermark() {
        if (heldWatermark != null && held.isEmpty()) {
            Watermark watermark = heldWatermark;
            heldWatermark = null;
            if (closed != null) {
                closed.passed(watermark.getTimestamp());
            }
            output.emitWatermark(watermark);
        }
    }

    @Override
    public void processWatermark(Watermark watermark) throws IOException {
        if (watermark.getTimestamp() == Long.MAX_VALUE) {
            if (closed != null) {
                closed.passed(lastWatermarkMs);
                signalAll(closed.atEnd(getContainingTask().getEnvironment(), closingName));
            }
            heldWatermark = null;
            flush(false);
        }
        heldWatermark = watermark;
        if (canClose(watermark.getTimestamp())) {
            flush(false);
        }
        lastWatermarkMs = watermark.getTimestamp();
        sendWatermark();
    }

    /** The watermark is the lowest of all senders. So their pieces have come, and waiting would gather no more. */
    private boolean canClose(long watermarkMs) {
        boolean isLive = watermarkMs <= lastWatermarkMs + LIVE_STEP_MS;
        return closingMs > 0
                && isLive
                && Math.floorDiv(watermarkMs + 1, closingMs) > Math.floorDiv(lastWatermarkMs + 1, closingMs);
    }

    /** Flink drops the watermarks of an idle output. */
    @Override
    public void processWatermarkStatus(WatermarkStatus status) {
        if (status.isIdle()) {
            flush(false);
        }
        output.emitWatermarkStatus(status);
    }

    @Override
    public void prepareSnapshotPreBarrier(long checkpoint) {
        flush(false);
    }

    @Override
    public void endInput() {
        flush(false);
    }
}
