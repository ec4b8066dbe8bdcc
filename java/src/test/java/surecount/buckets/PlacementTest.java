package surecount.buckets;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.streaming.util.AbstractStreamOperatorTestHarness;
import org.apache.flink.streaming.util.OneInputStreamOperatorTestHarness;
import org.apache.flink.types.Row;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class PlacementTest {

    /** Starts the last of some subtasks, and returns its snapshot. */
    private static OperatorSubtaskState run(boolean isEven, int subtasks, OperatorSubtaskState from) throws Exception {
        var gatherer = new PieceGatherer(new Placement(List.of(0), isEven), 1);
        var harness = new OneInputStreamOperatorTestHarness<Row, Row>(gatherer, 8, subtasks, subtasks - 1);
        try {
            if (from != null) {
                harness.initializeState(
                        AbstractStreamOperatorTestHarness.repartitionOperatorState(from, 8, 1, subtasks, subtasks - 1));
            }
            harness.open();
            return harness.snapshot(1, 1);
        } finally {
            harness.close();
        }
    }

    @Test
    void aBucketHasItsKeyAsPyFlinkWrapsIt() {
        assertEquals(Row.of(17), new Placement(List.of(32, 17), true).getKey(Row.of(1, new byte[0])));
    }

    @Test
    void onlyTheEvenPlacementAddsToASnapshot() throws Exception {
        assertFalse(run(false, 1, null).hasState());
        assertTrue(run(true, 1, null).hasState());
    }

    @ParameterizedTest
    @ValueSource(ints = {1, 4})
    void eachSubtaskKnowsAnEvenSnapshot(int subtasks) throws Exception {
        OperatorSubtaskState even = run(true, 1, null);
        assertTrue(run(true, subtasks, even).hasState());
        var refusal = assertThrows(SuppressRestartsException.class, () -> run(false, subtasks, even));
        assertTrue(refusal.getCause().getMessage().contains("set state.placement = \"even\""));
    }
}
