package surecount.watermarks;

import static surecount.watermarks.PartitionWatermarks.NONE;

import java.util.NavigableSet;
import java.util.TreeSet;

/**
 * Event times of one partition that are too far in the future to count now. They wait until the clock reaches them, so
 * a producer whose clock is fast delays windows, but does not stop them. Times are in ms since 1970.
 *
 * <p>A time is <em>steady</em> if the one before it was about as far ahead. Any other is <em>lone</em>, and may be a
 * mistake. Nothing here is in snapshots: after a restart, the next records show the clock again.
 */
final class FutureTimes {

    /** Waiting times are apart by at least this part of their lead, so at most some thousand wait. */
    private static final long STEPS = 64;

    private final long toleranceMs;
    private final NavigableSet<Long> steady = new TreeSet<>();
    private long loneMs = NONE;
    private long leadMs;

    /** Two times are about as far ahead if their leads differ by at most {@code toleranceMs}. */
    FutureTimes(long toleranceMs) {
        this.toleranceMs = toleranceMs;
    }

    /** Notes a time after {@code nowMs}. */
    void add(long timeMs, long nowMs) {
        boolean isSteady = leadMs > 0 && Math.abs(timeMs - nowMs - leadMs) <= toleranceMs;
        leadMs = timeMs - nowMs;
        if (!isSteady) {
            loneMs = loneMs == NONE ? timeMs : Math.min(loneMs, timeMs);
        } else if (steady.subSet(timeMs - leadMs / STEPS, true, timeMs + leadMs / STEPS, true).isEmpty()) {
            steady.add(timeMs);
        }
    }

    /** Removes the times that the clock has reached, and returns the latest or NONE. A lone one may be left out. */
    long takeReached(long nowMs, boolean withLone) {
        long reached = NONE;
        while (!steady.isEmpty() && steady.first() <= nowMs) {
            reached = steady.pollFirst();
        }
        if (loneMs != NONE && loneMs <= nowMs) {
            reached = withLone ? Math.max(reached, loneMs) : reached;
            loneMs = NONE;
        }
        return reached;
    }

    /** Returns how far ahead the last time was, if any that would count still waits. Otherwise returns 0. */
    long leadMs(boolean withLone) {
        return !steady.isEmpty() || (withLone && loneMs != NONE) ? leadMs : 0;
    }
}
