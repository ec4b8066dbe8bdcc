package surecount.watermarks;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static surecount.watermarks.ClosingLimit.UNLIMITED;
import static surecount.watermarks.WatermarkPace.CATCH_UP_MS;

import java.util.List;
import org.junit.jupiter.api.Test;

class WatermarkPaceTest {

    private final SubtaskWatermarkTest.JobManager jobManager = new SubtaskWatermarkTest.JobManager();

    private void tell(int subtask, int parallelism, long limit) {
        ClosingLimit windows = new ClosingLimit(jobManager, "closing", 0);
        windows.report(subtask, parallelism, limit);
        windows.tell();
    }

    private static long asked(ClosingLimit limit) {
        limit.ask();
        return limit.lowest();
    }

    @Test
    void theRestoredLimitHoldsUntilAllSubtasksHaveReported() {
        ClosingLimit limit = new ClosingLimit(jobManager, "closing", 50);
        assertEquals(50, asked(limit));
        tell(0, 2, 90);
        assertEquals(50, asked(limit));
        tell(1, 2, 70);
        assertEquals(70, asked(limit));
        tell(1, 2, UNLIMITED);
        assertEquals(90, asked(limit));
        tell(0, 1, UNLIMITED);
        assertEquals(UNLIMITED, asked(limit));
    }

    @Test
    void theWatermarkStaysWithinTheLimitAndNeverDecreases() {
        ClosingLimit limit = new ClosingLimit(jobManager, "closing", 50);
        WatermarkPace pace = new WatermarkPace(limit, null);
        assertEquals(List.of(20L, 50L), List.of(pace.allow(20, 0), pace.allow(1_000, 0)));
        tell(0, 1, 30);
        limit.ask();
        assertEquals(List.of(50L, false), List.of(pace.allow(1_000, 0), pace.isUnlimited()));
        tell(0, 1, UNLIMITED);
        limit.ask();
        assertEquals(List.of(1_000L, true), List.of(pace.allow(1_000, 0), pace.isUnlimited()));
    }

    @Test
    void aJobThatKeepsUpAsksSeldomAndOneThatWaitsForTheLimitAsksAtOnce() {
        ClosingLimit limit = new ClosingLimit(jobManager, "closing", UNLIMITED);
        WatermarkPace pace = new WatermarkPace(limit, null);
        long heard = 0;
        for (int turn = 1; turn <= 11 * ClosingLimit.TURNS; turn++) {
            tell(0, 1, turn);
            heard += asked(limit) == turn ? 1 : 0;
        }
        assertEquals(2 * ClosingLimit.TURNS, heard);
        pace.allow(1_000, 0);
        tell(0, 1, 2_000);
        assertEquals(2_000, asked(limit));
    }

    @Test
    void onlyLargeBatchesThatCatchUpMakeTheWatermarkWait() {
        WatermarkPace pace = new WatermarkPace(new ClosingLimit(jobManager, "closing", UNLIMITED), null);
        pace.decoded(WatermarkPace.LARGE_BATCH, 0);
        assertEquals(List.of(10L, 110L), List.of(pace.allow(10, 0), pace.allow(110, 100)));
        assertEquals(List.of(110L, 90_000L), List.of(pace.allow(60_000, 200), pace.allow(90_000, 100 + CATCH_UP_MS)));
        pace.decoded(1, 101 + CATCH_UP_MS);
        assertEquals(180_000L, pace.allow(180_000, 101 + CATCH_UP_MS));
    }
}
