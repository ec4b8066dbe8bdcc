package surecount.batches;

import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collections;
import java.util.Deque;
import java.util.Map;
import java.util.WeakHashMap;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import surecount.records.RecordBatchLayout;

/**
 * Keeps the whole values of records while Python decodes them. Python gets their tokens, but rejects are written
 * whole. The same holds for very large keys and headers ({@link Withheld}).
 *
 * <p>{@link Batcher} and {@code Decoded} share an instance, since they are chained and run in the same task. Only the
 * task's thread uses it.
 */
public final class WholeValues {

    private static final Map<StreamTask<?, ?>, WholeValues> OF_TASKS = Collections.synchronizedMap(new WeakHashMap<>());

    private final Deque<Batch> batches = new ArrayDeque<>();

    private record Batch(int number, byte[][] recordBatches) {}

    WholeValues() {}

    public static WholeValues of(StreamTask<?, ?> task) {
        return OF_TASKS.computeIfAbsent(task, any -> new WholeValues());
    }

    /** Keeps the record batches of a batch. Batch numbers increase. */
    public void put(int batch, byte[][] recordBatches) {
        batches.add(new Batch(batch, recordBatches));
    }

    /** Returns a value, given its position among the whole values of its record batch. */
    public byte[] value(int batch, int recordBatch, int start, int size) {
        byte[] of = recordBatch(batch, recordBatch);
        int first = wholes(of) + start;
        return Arrays.copyOfRange(of, first, first + size);
    }

    public byte[] recordBatch(int batch, int recordBatch) {
        for (Batch found : batches) {
            if (found.number == batch) {
                return found.recordBatches[recordBatch];
            }
        }
        throw new IllegalStateException("whole values of batch " + batch
                + " are not kept: it has none, or the operators \"batches\" and \"watermarks\" are not chained");
    }

    /** Returns the record batch that ends with these bytes, or null. */
    public byte[] endingWith(byte[] end) {
        for (Batch batch : batches) {
            for (byte[] of : batch.recordBatches) {
                if (Arrays.equals(of, of.length - end.length, of.length, end, 0, end.length)) {
                    return of;
                }
            }
        }
        return null;
    }

    /** Returns the position of the whole values in a record batch. */
    public static int wholes(byte[] recordBatch) {
        int at = RecordBatchLayout.HEAD_BYTES;
        for (int part = 0; part < RecordBatchLayout.PARTS - 1; part++) {
            at += RecordBatchLayout.view(recordBatch).getInt(RecordBatchLayout.LENGTHS_AT + Integer.BYTES * part);
        }
        return at;
    }

    /** Drops a batch and all earlier ones. Batch numbers may overflow. */
    public void drop(int batch) {
        while (!batches.isEmpty() && batches.peek().number - batch <= 0) {
            batches.remove();
        }
    }
}
