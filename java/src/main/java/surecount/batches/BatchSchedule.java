package surecount.batches;

import java.io.Serializable;
import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import surecount.records.DecodedRows;

/**
 * Decides when a batch ends that is not full. Each batch has a cost in each bucket, so it waits while nobody waits for
 * it. Times are in ms.
 *
 * <ul>
 *   <li>It ends at the next <em>beat</em>: {@code leadMs} before a multiple of {@code beatMs} on the clock. So the
 *       batches of all subtasks reach a {@code PieceGatherer} together. It skips the beats of its first {@code
 *       checkpointMs}, in which a checkpoint is expected to end it.
 *   <li>It ends sooner if it is expected to close a window, but not before {@code shortestMs}. Windows end only at
 *       multiples of {@code closingMs}. That is 0 for a job without windows.
 * </ul>
 *
 * <p>A wrong expectation costs only time. A checkpoint ends a batch in any case.
 */
public record BatchSchedule(long shortestMs, long beatMs, long leadMs, long closingMs, long checkpointMs)
        implements Serializable {

    /** A record may wait so long for its fetch. */
    static final long FETCH_MS = 250;

    /** A watermark that comes later than this after a batch follows the clock instead. */
    static final long DECODING_MS = 1_500;

    /** The watermark of a task, and since when. {@code Decoded} sets it, and the {@link Batcher} before it reads it. */
    public static final class Seen {
        private static final Map<StreamTask<?, ?>, Seen> OF_TASKS = Collections.synchronizedMap(new WeakHashMap<>());

        private long watermark = DecodedRows.NO_TIME;
        private long atMs;
        private long batchEndedMs = Long.MIN_VALUE;

        public static Seen of(StreamTask<?, ?> task) {
            return OF_TASKS.computeIfAbsent(task, any -> new Seen());
        }

        void batchEnded(long nowMs) {
            batchEndedMs = nowMs;
        }

        /** A watermark that follows a batch was reached before that was decoded. */
        public void set(long watermark, long nowMs) {
            this.watermark = watermark;
            atMs = nowMs <= batchEndedMs + DECODING_MS ? batchEndedMs : nowMs;
        }
    }

    /** Returns when a batch ends whose first record has come at {@code sinceMs}. */
    long endMs(long sinceMs, Seen seen) {
        long beat = nextMultiple(sinceMs + checkpointMs + leadMs, beatMs) - leadMs;
        return closingMs == 0 ? beat : Math.min(beat, Math.max(sinceMs + shortestMs, nextClosingMs(seen)));
    }

    /** Expects event time to pass like the clock. */
    private long nextClosingMs(Seen seen) {
        if (seen.watermark == DecodedRows.NO_TIME) {
            return 0;
        }
        long closedUntil = seen.watermark + 1;
        return seen.atMs + nextMultiple(closedUntil, closingMs) - closedUntil + FETCH_MS;
    }

    private static long nextMultiple(long after, long of) {
        return after - Math.floorMod(after, of) + of;
    }
}
