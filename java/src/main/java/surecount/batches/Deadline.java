package surecount.batches;

import org.apache.flink.api.common.operators.ProcessingTimeService;

/**
 * Runs an action in a task's thread at a time that may change. It registers few timers: one for each batch would pile
 * up, as most batches of a backlog are full before it fires.
 */
public final class Deadline {

    private static final long NEVER = Long.MAX_VALUE;

    private final ProcessingTimeService clock;
    private final Runnable action;

    private long dueMs = NEVER;
    private long timerMs = NEVER;

    public Deadline(ProcessingTimeService clock, Runnable action) {
        this.clock = clock;
        this.action = action;
    }

    /** Replaces the time. */
    public void set(long ms) {
        dueMs = ms;
        if (dueMs < timerMs) {
            timerMs = dueMs;
            clock.registerTimer(timerMs, this::fire);
        }
    }

    public void clear() {
        dueMs = NEVER;
    }

    private void fire(long ms) {
        if (ms != timerMs) {
            return; // an earlier timer has replaced it
        }
        timerMs = NEVER;
        if (dueMs <= ms) {
            dueMs = NEVER;
            action.run();
        } else {
            set(dueMs);
        }
    }
}
