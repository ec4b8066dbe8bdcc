package surecount.workers;

import java.util.concurrent.Callable;
import surecount.base.Internals;

/**
 * Keeps a Python worker from the state of a task that has ended.
 *
 * <p>A cancelled task frees RocksDB without waiting for its bundle, and gRPC's threads continue to serve the worker. Its
 * next request would use freed memory, and crash the TaskManager with all its jobs.
 */
final class StateGate {

    private boolean isClosed;

    /** Puts the gate into PyFlink's {@code BeamStateRequestHandler}, also for a bundle that has begun. */
    void guard(Object handler) {
        Internals.set(handler, "keyedStateStore", guarded(Internals.get(handler, "keyedStateStore")));
        Internals.set(handler, "bagStateHandler", guarded(Internals.get(handler, "bagStateHandler")));
        Internals.set(handler, "mapStateHandler", guarded(Internals.get(handler, "mapStateHandler")));
    }

    /** Returns an object with the interfaces of {@code target}, whose calls pass this gate. */
    Object guarded(Object target) {
        return Internals.around(target, this::pass);
    }

    /** Waits for a call that has begun, and refuses all later ones. */
    synchronized void close() {
        isClosed = true;
    }

    private synchronized Object pass(Callable<Object> call) throws Exception {
        if (isClosed) {
            throw new IllegalStateException("the task of this state has ended");
        }
        return call.call();
    }
}
