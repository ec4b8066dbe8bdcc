package surecount.ids;

import java.io.ByteArrayOutputStream;
import java.io.Serializable;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import java.util.zip.CRC32;
import org.apache.flink.api.common.TaskInfo;
import org.apache.flink.streaming.api.operators.Output;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.types.Row;
import surecount.batches.WholeValues;
import surecount.records.DecodedRows;
import surecount.records.RecordBatchLayout;

/**
 * Completes the pieces for inline deduplication with what only the JVM has: the digests of values, and the values of
 * records that may be too old. {@code surecount/engine/dedup/id_pieces.py} has the layout. It also tells the subtask's
 * watermark to the {@link IdSenders} of all buckets.
 *
 * <p>Deduplication follows the lowest watermark of all subtasks. So a record can be too old only if it is too old for
 * this subtask's, if the subtask was ignored, or if an earlier run has forgotten its time.
 */
public final class IdPieces implements Serializable {

    private static final long serialVersionUID = 1L;

    static final int HEAD_BYTES = 16;
    static final int ROW_BYTES = 40;
    static final int TIME_AT = 16;
    static final int DIGEST_AT = 36;
    static final int VALUE_AT_BYTES = 12;
    static final int IN_VALUES = -2;

    /** No watermark passes the clock, but the clocks of two machines differ. */
    static final long SKEW_MS = 600_000;

    private final int buckets;
    private final long keptMs;
    private final boolean areReplayed;

    private transient WholeValues wholes;
    private transient Consumer<Row> output;
    private transient int subtasks;
    private transient int subtask;
    private transient Long told;
    private transient long safeFromMs;

    /** Ids are kept for {@code keptMs} behind the watermark. Replays have no watermark, so each may be too old. */
    public IdPieces(int buckets, long keptMs, boolean areReplayed) {
        this.buckets = buckets;
        this.keptMs = keptMs;
        this.areReplayed = areReplayed;
    }

    public void start(StreamTask<?, ?> task, boolean isRestored, Output<StreamRecord<Row>> to) {
        TaskInfo info = task.getEnvironment().getTaskInfo();
        long forgottenMs = isRestored ? System.currentTimeMillis() + SKEW_MS : Long.MIN_VALUE;
        Consumer<Row> rows = row -> to.collect(new StreamRecord<>(row, 0));
        start(WholeValues.of(task), info.getNumberOfParallelSubtasks(), info.getIndexOfThisSubtask(), forgottenMs, rows);
    }

    void start(WholeValues wholes, int subtasks, int subtask, long forgottenMs, Consumer<Row> output) {
        this.wholes = wholes;
        this.subtasks = subtasks;
        this.subtask = subtask;
        this.output = output;
        safeFromMs = areReplayed ? Long.MAX_VALUE : forgottenMs;
    }

    /** Tells the watermark for the next pieces, unless it is the same as before. */
    public void tell(long watermark) {
        if (told != null && told == watermark) {
            return;
        }
        told = watermark;
        if (watermark != DecodedRows.NO_TIME) {
            safeFromMs = Math.max(safeFromMs, watermark - keptMs);
        }
        byte[] piece = IdSenders.piece(subtasks, subtask, watermark);
        for (int bucket = 0; bucket < buckets; bucket++) {
            output.accept(Row.of(bucket, piece));
        }
    }

    /** Tells that this subtask sends no more records. */
    public void end() {
        tell(IdSenders.IGNORED);
    }

    /** Completes a row of the batch with this number. Pieces with markers begin with a negative number, and pass. */
    public StreamRecord<Row> completed(StreamRecord<Row> element, int batch) {
        int bucket = (Integer) element.getValue().getField(0);
        ByteBuffer piece = RecordBatchLayout.view((byte[]) element.getValue().getField(1));
        if (piece.hasRemaining() && piece.getInt(0) < 0) {
            return element;
        }
        List<ByteBuffer> parts = new ArrayList<>();
        while (piece.hasRemaining()) {
            frame(piece, batch, parts);
        }
        ByteBuffer completed = RecordBatchLayout.buffer(parts.stream().mapToInt(ByteBuffer::remaining).sum());
        parts.forEach(completed::put);
        return element.copy(Row.of(bucket, completed.array()));
    }

    /** Completes the next frame in place, and adds its parts. */
    private void frame(ByteBuffer piece, int batch, List<ByteBuffer> parts) {
        int head = piece.position();
        int count = piece.getInt();
        int spareAt = head + HEAD_BYTES + piece.getInt();
        int end = spareAt + piece.getInt();
        ByteArrayOutputStream values = new ByteArrayOutputStream();
        CRC32 digest = new CRC32();
        boolean needsSpare = false;
        int present = -1;
        byte[] of = null;
        int wholesAt = 0;
        for (int i = 0; i < count; i++) {
            int row = head + HEAD_BYTES + i * ROW_BYTES;
            int valueAt = spareAt + i * VALUE_AT_BYTES;
            boolean mayBeTooOld = piece.getLong(row + TIME_AT) < safeFromMs;
            needsSpare |= mayBeTooOld;
            int recordBatch = piece.getInt(valueAt);
            if (recordBatch < 0) {
                continue;
            }
            if (recordBatch != present) {
                present = recordBatch;
                of = wholes.recordBatch(batch, recordBatch);
                wholesAt = WholeValues.wholes(of);
            }
            int start = wholesAt + piece.getInt(valueAt + 4);
            int size = piece.getInt(valueAt + 8);
            digest.reset();
            digest.update(of, start, size);
            piece.putInt(row + DIGEST_AT, (int) Math.max(1, digest.getValue()));
            if (mayBeTooOld) {
                piece.putInt(valueAt, IN_VALUES).putInt(valueAt + 4, values.size());
                values.write(of, start, size);
            }
        }
        values.writeBytes(new byte[-values.size() & 7]);
        piece.putInt(head + 8, needsSpare ? end - spareAt : 0).putInt(head + 12, values.size());
        parts.add(piece.slice(head, (needsSpare ? end : spareAt) - head));
        parts.add(ByteBuffer.wrap(values.toByteArray()));
        piece.position(end);
    }
}
