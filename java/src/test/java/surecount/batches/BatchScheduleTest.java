package surecount.batches;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static surecount.Testing.sent;
import static surecount.Testing.utf8;

import org.junit.jupiter.api.Test;
import surecount.Testing;

class BatchScheduleTest {

    private static final long HOUR = 3_600_000;

    private static BatchSchedule.Seen seen(long watermark, long atMs) {
        var seen = new BatchSchedule.Seen();
        seen.set(watermark, atMs);
        return seen;
    }

    @Test
    void theBatchesOfAllSubtasksEndTogetherBeforeABeat() {
        var schedule = new BatchSchedule(400, 2_500, 500, 0, 0);
        for (long sinceMs : new long[] {9_500, 10_000, 11_999}) {
            assertEquals(12_000, schedule.endMs(sinceMs, new BatchSchedule.Seen()));
        }
    }

    @Test
    void aBatchThatShouldCloseAWindowDoesNotWaitForTheBeat() {
        var schedule = new BatchSchedule(400, 4_000, 0, HOUR, 0);
        assertEquals(12_000, schedule.endMs(8_100, seen(HOUR / 2, 8_000)));
        assertEquals(9_000 + BatchSchedule.FETCH_MS, schedule.endMs(8_100, seen(HOUR - 1_001, 8_000)));
        assertEquals(8_500, schedule.endMs(8_100, seen(HOUR - 2, 8_000)));
        assertEquals(12_000, schedule.endMs(8_100, seen(HOUR - 1, 8_000)));
        assertEquals(8_500, schedule.endMs(8_100, new BatchSchedule.Seen()));
    }

    @Test
    void aBatchWaitsForACheckpointThatIsExpectedButAWindowDoesNot() {
        var schedule = new BatchSchedule(400, 7_500, 0, HOUR, 10_000);
        assertEquals(22_500, schedule.endMs(7_000, seen(HOUR / 2, 7_000)));
        assertEquals(9_000 + BatchSchedule.FETCH_MS, schedule.endMs(7_000, seen(HOUR - 2_001, 7_000)));
    }

    @Test
    void theTimeOfDecodingDoesNotDelayTheNextWindow() {
        var schedule = new BatchSchedule(400, 4_000, 0, HOUR, 0);
        var seen = new BatchSchedule.Seen();
        seen.batchEnded(8_000);
        seen.set(HOUR - 2_001, 8_700);
        assertEquals(10_000 + BatchSchedule.FETCH_MS, schedule.endMs(8_800, seen));
        seen.set(HOUR - 1_001, 10_000);
        assertEquals(11_000 + BatchSchedule.FETCH_MS, schedule.endMs(10_100, seen));
    }

    @Test
    void theRestOfABacklogDoesNotWaitForTheBeat() throws Exception {
        byte[] recordBatch = Testing.recordBatch(new RecordBatchEncoder(null, true, 5_000), utf8("x"));
        Testing.with(new Batcher(2, 1 << 20, 400).scheduled(new BatchSchedule(400, 4_000, 0, 0, 0)), harness -> {
            harness.processElement(recordBatch, 0);
            harness.setProcessingTime(3_000);
            assertEquals(0, sent(harness).size());
            harness.processElement(recordBatch, 0);
            harness.processElement(recordBatch, 0);
            harness.setProcessingTime(3_400);
            assertEquals(2, sent(harness).size());
            harness.processElement(recordBatch, 0);
            harness.setProcessingTime(3_999);
            assertEquals(0, sent(harness).size());
            harness.setProcessingTime(4_000);
            assertEquals(1, sent(harness).size());
        });
    }
}
