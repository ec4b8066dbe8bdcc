package surecount.batches;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.BoundedOneInput;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import surecount.records.FoundTopics;
import surecount.records.RecordBatchLayout;

/**
 * Gathers several record batches into one larger batch for Python, as one array of bytes. {@code
 * surecount/engine/fields/record_batches.py} reads it. Numbers are little-endian.
 *
 * <pre>
 *  0  int32                magic
 *  4  int32                layout
 *  8  int32                number of record batches r
 * 12  int32                number of the batch: they count up, and wrap
 * 16  r int32              numbers of the record batches' topics
 *     r int32              partitions of the record batches
 *     7 times r + 1 int32  where the first seven parts of each record batch begin in their column, and the end
 *                          seven columns: part 1 of all record batches, part 2 of all record batches, and so on
 *                          the names of the topics with negative numbers, if there are any ({@link FoundTopics})
 * </pre>
 *
 * <p>Values that Python does not get stay in the JVM, in {@link WholeValues}, for {@code Decoded}. A batch ends
 * at a number of records or bytes, after some time or by a {@link BatchSchedule}, before a checkpoint's barrier, and at
 * the end of the input. So the operator needs no state.
 *
 * <p>While more records wait, several batches go to Python before the task waits for its answers. The timestamp of each
 * batch is {@link #MORE}, or {@link #LAST} if the batch is not full or if enough bytes are in flight.
 *
 * <p>{@code Decoded} makes the watermarks, so this operator forwards only the final one, unless it is {@link
 * #withWatermarks}.
 */
public final class Batcher extends AbstractStreamOperator<byte[]>
        implements OneInputStreamOperator<byte[], byte[]>, BoundedOneInput {

    private static final long serialVersionUID = 1L;

    /** "SCBA". */
    static final int MAGIC = 0x41424353;

    static final int HEAD_BYTES = 16;

    /** The parts of a record batch that Python gets: all but the whole values. */
    static final int COLUMNS = RecordBatchLayout.PARTS - 1;

    /** Timestamps of batches: whether the task waits for Python after the batch. */
    public static final long MORE = 0;

    public static final long LAST = 1;

    /** The maximum number of bytes in flight to Python, in direct memory. One more batch may exceed it. */
    private static final int MAX_SENT_BYTES = 48 << 20;

    /**
     * The maximum number of bytes of whole values on the heap that wait for Python's answers. One more batch may exceed
     * it.
     */
    private static final int MAX_WHOLE_BYTES = 128 << 20;

    private final int maxRecords;
    private final int maxBytes;
    private final long maxMs;
    private boolean forwardsWatermarks;
    private BatchSchedule schedule;

    private transient List<byte[]> recordBatches;
    private transient int records;
    private transient long bytes;
    private transient long wholeBytes;

    /** Bytes of the batches since the task last waited for Python. */
    private transient long sentBytes;

    private transient long sentWholeBytes;
    private transient int number;
    private transient WholeValues wholes;

    private transient Deadline deadline;
    private transient BatchSchedule.Seen seen;
    private transient boolean wasFull;

    /** The watermark that follows the batch, or null. */
    private transient Watermark held;

    /**
     * Sets the limits of a batch: {@code maxRecords} and {@code maxBytes}, unless a single record batch has more, and
     * {@code maxMs}, the longest time that a record batch waits. Whole values count as a quarter of their size, since
     * Python does not get them.
     */
    public Batcher(int maxRecords, int maxBytes, long maxMs) {
        this.maxRecords = maxRecords;
        this.maxBytes = maxBytes;
        this.maxMs = maxMs;
    }

    /** Makes the operator forward watermarks and idleness, each after the records before it. Returns this object. */
    public Batcher withWatermarks() {
        forwardsWatermarks = true;
        return this;
    }

    /** Ends batches by a schedule. {@code maxMs} then holds only after a full batch, as a backlog ends. Returns this. */
    public Batcher scheduled(BatchSchedule schedule) {
        this.schedule = schedule;
        return this;
    }

    @Override
    public void open() throws Exception {
        super.open();
        deadline = new Deadline(getProcessingTimeService(), () -> flush(false));
        seen = BatchSchedule.Seen.of(getContainingTask());
        recordBatches = new ArrayList<>();
        wholes = WholeValues.of(getContainingTask());
    }

    @Override
    public void processElement(StreamRecord<byte[]> element) {
        byte[] recordBatch = element.getValue();
        ByteBuffer view = RecordBatchLayout.view(recordBatch);
        int count = view.getInt(RecordBatchLayout.RECORDS_AT);
        int whole = length(view, COLUMNS);
        int counted = recordBatch.length - whole + whole / 4;
        if (!recordBatches.isEmpty() && (records + count > maxRecords || bytes + counted > maxBytes)) {
            flush(true);
        }
        if (recordBatches.isEmpty()) {
            deadline.set(endMs(getProcessingTimeService().getCurrentProcessingTime(), count));
        }
        recordBatches.add(recordBatch);
        records += count;
        bytes += counted;
        wholeBytes += whole;
        if (records >= maxRecords || bytes >= maxBytes) {
            flush(true);
        }
    }

    /** Returns when a batch ends that begins now, with {@code count} records. */
    private long endMs(long nowMs, int count) {
        if (number == 0 && count == 0) {
            return nowMs; // announcements: Python loads the job's code while the first records are fetched
        }
        return schedule == null || wasFull ? nowMs + maxMs : schedule.endMs(nowMs, seen);
    }

    private void flush(boolean isFull) {
        if (recordBatches.isEmpty()) {
            return;
        }
        if (wholeBytes > 0) {
            wholes.put(number, recordBatches.toArray(new byte[0][]));
        }
        byte[] batch = batch(recordBatches, number);
        sentBytes += batch.length;
        sentWholeBytes += wholeBytes;
        boolean isLast = !isFull || sentBytes >= MAX_SENT_BYTES || sentWholeBytes >= MAX_WHOLE_BYTES;
        if (isLast) {
            sentBytes = 0;
            sentWholeBytes = 0;
        }
        deadline.clear();
        seen.batchEnded(getProcessingTimeService().getCurrentProcessingTime());
        wasFull = isFull;
        recordBatches.clear();
        records = 0;
        bytes = 0;
        wholeBytes = 0;
        number++;
        output.collect(new StreamRecord<>(batch, isLast ? LAST : MORE));
        sendHeld();
    }

    private void sendHeld() {
        if (held != null && recordBatches.isEmpty()) {
            output.emitWatermark(held);
            held = null;
        }
    }

    /** Encodes record batches as one batch for Python. */
    public static byte[] batch(List<byte[]> recordBatches, int number) {
        int count = recordBatches.size();
        ByteBuffer[] views = new ByteBuffer[count];
        int[] sizes = new int[COLUMNS];
        for (int i = 0; i < count; i++) {
            views[i] = RecordBatchLayout.view(recordBatches.get(i));
            for (int column = 0; column < COLUMNS; column++) {
                sizes[column] = Math.addExact(sizes[column], length(views[i], column));
            }
        }
        int head = HEAD_BYTES + Integer.BYTES * (2 * count + COLUMNS * (count + 1));
        int[] at = new int[COLUMNS];
        long total = head;
        for (int column = 0; column < COLUMNS; column++) {
            at[column] = (int) total;
            total += sizes[column];
        }
        byte[] names = FoundTopics.namesIn(views);
        ByteBuffer to = RecordBatchLayout.buffer(Math.toIntExact(total + names.length));
        to.put((int) total, names);
        to.putInt(MAGIC).putInt(RecordBatchLayout.VERSION).putInt(count).putInt(number);
        for (ByteBuffer view : views) {
            to.putInt(view.getInt(RecordBatchLayout.TOPIC_AT));
        }
        for (ByteBuffer view : views) {
            to.putInt(view.getInt(RecordBatchLayout.PARTITION_AT));
        }
        for (int column = 0; column < COLUMNS; column++) {
            int bound = 0;
            to.putInt(bound);
            for (ByteBuffer view : views) {
                bound += length(view, column);
                to.putInt(bound);
            }
        }
        byte[] batch = to.array();
        for (int i = 0; i < count; i++) {
            int from = RecordBatchLayout.HEAD_BYTES;
            for (int column = 0; column < COLUMNS; column++) {
                int length = length(views[i], column);
                System.arraycopy(recordBatches.get(i), from, batch, at[column], length);
                from += length;
                at[column] += length;
            }
        }
        return batch;
    }

    private static int length(ByteBuffer recordBatch, int part) {
        return recordBatch.getInt(RecordBatchLayout.LENGTHS_AT + Integer.BYTES * part);
    }

    @Override
    public void processWatermark(Watermark mark) throws Exception {
        if (mark.getTimestamp() == Long.MAX_VALUE) {
            flush(false);
            super.processWatermark(mark);
        } else if (forwardsWatermarks) {
            held = mark;
            sendHeld();
        }
    }

    @Override
    public void processWatermarkStatus(WatermarkStatus status) {
        if (forwardsWatermarks) {
            flush(false);
            output.emitWatermarkStatus(status);
        }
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
