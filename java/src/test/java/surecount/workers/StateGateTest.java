package surecount.workers;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.util.concurrent.Callable;
import org.junit.jupiter.api.Test;

/** {@code tests/hosts} fails if a TaskManager crashes. */
class StateGateTest {

    private final StateGate gate = new StateGate();

    @Test
    void closingWaitsForARequestAndRefusesTheNext() throws Exception {
        Thread closing = new Thread(gate::close);
        Callable<?> request = guarded(() -> {
            closing.start();
            while (closing.getState() == Thread.State.RUNNABLE) {
                Thread.yield();
            }
            return closing.getState();
        });
        assertEquals(Thread.State.BLOCKED, request.call());
        closing.join();
        assertThrows(IllegalStateException.class, guarded(() -> "freed")::call);
    }

    @Test
    void anErrorOfTheStatePassesUnchanged() {
        Callable<?> request = guarded(() -> {
            throw new IOException("no space");
        });
        assertThrows(IOException.class, request::call);
    }

    private Callable<?> guarded(Callable<Object> request) {
        return (Callable<?>) gate.guarded(request);
    }
}
