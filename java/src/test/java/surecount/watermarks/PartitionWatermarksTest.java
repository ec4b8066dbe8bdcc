package surecount.watermarks;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static surecount.watermarks.PartitionWatermarks.NONE;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.function.Predicate;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;
import surecount.Testing;
import surecount.watermarks.PartitionWatermarks.Clock;

class PartitionWatermarksTest {

    private static final long BEHIND = 5_000;
    private static final long IDLE_AFTER = 2_000;
    private static final long AHEAD = 60_000;
    private static final long T = 1_700_000_000_000L;

    private final PartitionWatermarks marks = new PartitionWatermarks(BEHIND, IDLE_AFTER, AHEAD, new Clock(0, Math.min(BEHIND, IDLE_AFTER)));
    private long nowMs = T;

    private static TopicPartition of(int topic, int partition) {
        return new TopicPartition("t" + topic, partition);
    }

    private void seen(int partition, long timeMs) {
        marks.observe(of(0, partition), timeMs, timeMs, nowMs);
    }

    private void pass(long ms, boolean isFetching) {
        for (long end = nowMs + ms; nowMs < end; ) {
            nowMs += 200;
            marks.tick(nowMs, isFetching);
        }
    }

    @Test
    void theSlowestPartitionDeterminesTheWatermark() {
        marks.observe(of(0, 0), NONE, NONE, T);
        marks.observe(of(0, 1), NONE, NONE, T);
        seen(0, T - 100);
        assertEquals(NONE, marks.proposal());
        seen(1, T - 3_000);
        assertEquals(T - 3_000 - BEHIND, marks.proposal());
        seen(1, T - 4_000);
        seen(1, T - 50);
        assertEquals(T - 100 - BEHIND, marks.proposal());
        marks.observe(of(1, 1), NONE, NONE, nowMs);
        assertEquals(NONE, marks.proposal());
        assertEquals(NONE, marks.watermark(of(1, 1)));
        assertEquals(T - 50 - BEHIND, marks.watermark(of(0, 1)));
    }

    @Test
    void eventTimesInTheFutureDoNotAdvanceTheWatermarkPastTheClock() {
        seen(0, T + AHEAD + 1);
        assertEquals(NONE, marks.proposal());
        seen(0, T + AHEAD);
        assertEquals(T - BEHIND, marks.proposal());
        seen(0, T - 1);
        assertEquals(T - BEHIND, marks.proposal());
    }

    @Test
    void aFastClockDelaysTheWatermark() {
        long leadMs = 90_000;
        for (int second = 0; second < 300; second++) {
            seen(0, nowMs + leadMs);
            pass(1_000, true);
            assertEquals(leadMs, marks.leadMs(of(0, 0)));
            assertTrue(marks.proposal() <= nowMs);
            if (nowMs < T + leadMs) {
                assertEquals(NONE, marks.proposal());
            } else {
                assertTrue(marks.watermark(of(0, 0)) >= nowMs - BEHIND - 3_000);
            }
        }
        long lastMs = nowMs + leadMs;
        pass(leadMs + 10_000, true);
        assertTrue(marks.proposal() >= lastMs, "the last windows close");
        assertEquals(0, marks.leadMs(of(0, 0)));
    }

    @Test
    void aLoneTimeInTheFutureNeverCountsBesideOthers() {
        PartitionWatermarks still = new PartitionWatermarks(0, IDLE_AFTER, AHEAD, null);
        still.observe(of(0, 0), T + 3_000_000, T + 3_000_000, T);
        still.observe(of(0, 0), T - 9_000_000, T - 9_000_000, T);
        still.observe(of(0, 0), T + 600_000, T + 600_000, T);
        assertEquals(0, still.leadMs(of(0, 0)));
        still.tick(T + 4_000_000, true);
        assertEquals(T - 9_000_000, still.proposal());
        assertEquals(T - 9_000_000, still.newest());
    }

    @Test
    void theOnlyTimeCountsWhenTheClockReachesIt() {
        seen(0, T + 90_000);
        pass(89_800, true);
        assertEquals(NONE, marks.proposal());
        pass(200, true);
        assertEquals(T + 90_000 - BEHIND, marks.watermark(of(0, 0)));
    }

    @Test
    void aSilentPartitionDoesNotHoldBackTheWatermark() {
        seen(0, T);
        marks.observe(of(0, 1), NONE, NONE, T);
        pass(IDLE_AFTER, true);
        seen(0, nowMs);
        assertEquals(NONE, marks.proposal());
        pass(200, true);
        assertTrue(marks.isSilent(of(0, 1)));
        assertFalse(marks.isSilent(of(0, 0)));
        assertFalse(marks.isSilent());
        assertEquals(nowMs - 200 - BEHIND, marks.proposal());
        seen(1, T - 60_000);
        assertFalse(marks.isSilent(of(0, 1)));
        assertEquals(T - 60_000 - BEHIND, marks.proposal());
    }

    @Test
    void noPartitionIsSilentWhileKafkaDoesNotAnswerOrTheThreadIsBlocked() {
        seen(0, T);
        pass(100_000, false);
        assertFalse(marks.isSilent());
        nowMs += 100_000;
        marks.tick(nowMs, true);
        nowMs += 100_000;
        marks.tick(nowMs, true);
        assertFalse(marks.isSilent());
        nowMs -= 1_000_000;
        marks.tick(nowMs, true);
        assertFalse(marks.isSilent());
    }

    @Test
    void theClockAdvancesTheWatermarkWhileAllPartitionsAreSilent() {
        seen(0, T - 1_000);
        seen(1, T - 40_000);
        marks.observe(of(0, 2), NONE, NONE, T);
        pass(IDLE_AFTER, true);
        assertFalse(marks.isSilent());
        pass(200, true);
        assertTrue(marks.isSilent());
        // The tick with the last event time does not count.
        assertEquals(T - 1_000 + IDLE_AFTER - IDLE_AFTER, marks.proposal());
        pass(60_000, true);
        assertEquals(T - 1_000 + 60_000, marks.proposal());
        pass(60_000, false);
        assertEquals(T - 1_000 + 60_000, marks.proposal());
        assertTrue(marks.proposal() <= nowMs);
    }

    @Test
    void theWatermarkNeverPassesTheClock() {
        PartitionWatermarks eager = new PartitionWatermarks(0, IDLE_AFTER, AHEAD, new Clock(0, 0));
        eager.observe(of(0, 0), T, T + AHEAD, T);
        for (long now = T; now <= T + 10_000; now += 200) {
            eager.tick(now, true);
            assertTrue(eager.proposal() <= now);
        }
        assertTrue(eager.isSilent());
    }

    @Test
    void withoutAClockTheWatermarkStaysWhileAllPartitionsAreSilent() {
        PartitionWatermarks still = new PartitionWatermarks(0, IDLE_AFTER, AHEAD, null);
        still.observe(of(0, 0), T, T, T);
        assertEquals(T, still.proposal());
        for (long now = T; now <= T + 10_000; now += 200) {
            still.tick(now, true);
        }
        assertTrue(still.isSilent());
        assertEquals(T, still.proposal());
    }

    @Test
    void theClockDoesNotStartWhileRecordsArrive() {
        PartitionWatermarks found = new PartitionWatermarks(0, IDLE_AFTER, AHEAD, new Clock(IDLE_AFTER, 0));
        for (long now = T; now <= T + 10 * IDLE_AFTER; now += 200) {
            found.observe(of(0, 0), NONE, now, now);
            found.tick(now, true);
            assertEquals(NONE, found.proposal());
        }
        assertTrue(found.isSilent());
    }

    @Test
    void theClockContinuesAfterARestart() {
        PartitionWatermarks restored = new PartitionWatermarks(0, IDLE_AFTER, AHEAD, new Clock(0, 0));
        restored.restore(marks.newest());
        restored.restore(T);
        restored.observe(of(0, 0), NONE, NONE, T);
        for (long now = T; now <= T + 10_000; now += 200) {
            restored.tick(now, true);
        }
        assertEquals(T, restored.newest());
        assertTrue(restored.proposal() > T + 9_000);
    }

    @Test
    void aSilentSubtaskWithoutEventTimesHasNoWatermark() {
        marks.observe(of(0, 0), NONE, NONE, T);
        pass(10 * IDLE_AFTER, true);
        assertTrue(marks.isSilent());
        assertEquals(NONE, marks.proposal());
    }

    @Test
    void aSubtaskWithoutPartitionsBecomesSilent() {
        pass(IDLE_AFTER, false);
        assertFalse(marks.isSilent());
        pass(200, false);
        assertTrue(marks.isSilent());
        marks.observe(of(0, 0), NONE, NONE, T);
        assertFalse(marks.isSilent());
        assertFalse(marks.isSilent(of(0, 1)));
    }

    @Test
    void aSubtaskWithoutPartitionsDoesNotWaitForALongIdleTimeout() {
        PartitionWatermarks patient = new PartitionWatermarks(BEHIND, 600_000, AHEAD, new Clock(600_000, BEHIND));
        patient.restore(T);
        long now = T;
        for (; now <= T + PartitionWatermarks.UNASSIGNED_RESTORED_MS; now += 200) {
            assertFalse(patient.isSilent());
            patient.tick(now, false);
        }
        assertTrue(patient.isSilent());
        assertEquals(NONE, patient.proposal());
        patient.observe(of(0, 0), NONE, NONE, T);
        for (; now <= T + 60_000; now += 200) {
            patient.tick(now, true);
            assertFalse(patient.isSilent());
        }
    }

    @Test
    void recordsWithoutATimeForTheWatermarkDoNotKeepAPartitionActive() {
        seen(0, T);
        for (int i = 0; i < 100; i++) {
            pass(200, true);
            marks.observe(of(0, 0), NONE, nowMs - 7, nowMs);
        }
        assertTrue(marks.isSilent());
        assertEquals(nowMs - 7 - IDLE_AFTER, marks.proposal());
    }

    @Test
    void aBoundedJobIsNeverSilent() {
        PartitionWatermarks bounded = new PartitionWatermarks(BEHIND, 0, AHEAD, new Clock(0, 0));
        for (long now = T; now <= T + 1_000_000; now += 200) {
            bounded.tick(now, true);
        }
        assertFalse(bounded.isSilent());
        bounded.observe(of(0, 0), NONE, NONE, T);
        bounded.observe(of(0, 1), T, T, T + 1_000_000);
        for (long now = T; now <= T + 1_000_000; now += 200) {
            bounded.tick(now, true);
        }
        assertFalse(bounded.isSilent());
        assertFalse(bounded.isSilent(of(0, 0)));
        assertEquals(NONE, bounded.proposal());
    }

    @Test
    void theWatermarkIsEqualToThatOfASimpleModel() {
        long seed = Testing.SEED;
        Random random = new Random(seed);
        for (int round = 0; round < 100; round++) {
            long behind = random.nextInt(3) * 1_000L;
            long idleAfter = random.nextInt(4) * 500L;
            Model model = new Model(behind, idleAfter, 1_000);
            PartitionWatermarks found = new PartitionWatermarks(behind, idleAfter, 1_000, new Clock(0, Math.min(behind, idleAfter)));
            long now = 100_000;
            for (int i = 0; i < 80; i++) {
                now += random.nextInt(20) == 0 ? random.nextInt(3_000) - 1_000 : random.nextInt(300);
                int partition = random.nextInt(3);
                switch (random.nextInt(6)) {
                    case 0:
                        model.steps.add(new Step(partition, NONE, NONE, now, false));
                        found.observe(of(0, partition), NONE, NONE, now);
                        break;
                    case 1:
                        long time = random.nextInt(4) == 0 ? NONE : now + random.nextInt(10_000) - 6_000;
                        long newest = random.nextInt(4) == 0 ? NONE : now + random.nextInt(10_000) - 6_000;
                        model.steps.add(new Step(partition, time, newest, now, false));
                        model.hold(partition, false, time, now);
                        model.hold(partition, true, newest, now);
                        found.observe(of(0, partition), time, newest, now);
                        break;
                    default:
                        boolean isFetching = random.nextInt(5) > 0;
                        model.steps.add(new Step(-1, NONE, NONE, now, isFetching));
                        model.release(now);
                        found.tick(now, isFetching);
                }
                String where = "seed " + seed + " round " + round + " step " + i;
                assertEquals(model.isSilent(), found.isSilent(), where);
                assertEquals(model.proposal(), found.proposal(), where);
                Set<Integer> known = model.known(model.steps.size());
                for (int p = 0; p < 3; p++) {
                    assertEquals(known.contains(p) && model.isSilent(p), found.isSilent(of(0, p)), where);
                    assertEquals(model.mark(p), found.watermark(of(0, p)), where);
                }
            }
        }
    }

    /** A tick if {@code partition} is -1, else an announcement or event times. */
    private record Step(int partition, long time, long newest, long now, boolean isFetching) {}

    /** A time that was {@code lead} in the future. */
    private record Held(int partition, boolean isNewest, long time, long lead, boolean isSteady) {}

    /** A simple model that computes everything from the list of all steps. */
    private static final class Model {
        private final long behind;
        private final long idleAfter;
        private final long ahead;
        private final List<Step> steps = new ArrayList<>();
        private final List<Held> held = new ArrayList<>();
        private final List<Held> waiting = new ArrayList<>();
        private final List<Held> reached = new ArrayList<>();

        Model(long behind, long idleAfter, long ahead) {
            this.behind = behind;
            this.idleAfter = idleAfter;
            this.ahead = ahead;
        }

        Set<Integer> known(int end) {
            Set<Integer> known = new HashSet<>();
            steps.subList(0, end).forEach(step -> known.add(step.partition));
            known.remove(-1);
            return known;
        }

        private boolean counts(long time, long now) {
            return time != NONE && time <= now + ahead;
        }

        void hold(int partition, boolean isNewest, long time, long now) {
            if (time == NONE || counts(time, now)) {
                return;
            }
            long lead = time - now;
            Predicate<Held> isOwn = other -> other.partition == partition && other.isNewest == isNewest;
            boolean isSteady = held.stream().filter(isOwn).reduce((first, second) -> second).stream()
                    .anyMatch(last -> Math.abs(last.lead - lead) <= ahead);
            Held added = new Held(partition, isNewest, time, lead, isSteady);
            Predicate<Held> isAlike = isOwn.and(other -> other.isSteady == isSteady);
            held.add(added);
            waiting.removeIf(isAlike.and(other -> !isSteady && other.time > time));
            if (waiting.stream().filter(isAlike).noneMatch(other -> !isSteady || Math.abs(other.time - time) <= lead / 64)) {
                waiting.add(added);
            }
        }

        /** A newest time that the clock reaches is like one that arrives now, if it is later than all others. */
        void release(long now) {
            long newest = steps.stream()
                    .filter(step -> counts(step.newest, step.now))
                    .mapToLong(step -> Math.min(step.newest, step.now))
                    .reduce(NONE, Math::max);
            for (Held one : waiting) {
                if (one.time > now || !(one.isSteady || newest == NONE)) {
                    continue;
                }
                if (!one.isNewest) {
                    reached.add(one);
                } else if (one.time > newest) {
                    steps.add(new Step(one.partition, NONE, one.time, now, false));
                }
            }
            waiting.removeIf(one -> one.time <= now);
        }

        long mark(int partition) {
            long mark = reached.stream()
                    .filter(one -> one.partition == partition)
                    .mapToLong(one -> one.time - behind)
                    .reduce(NONE, Math::max);
            for (Step step : steps) {
                if (step.partition == partition && counts(step.time, step.now)) {
                    mark = Math.max(mark, Math.min(step.time, step.now) - behind);
                }
            }
            return mark;
        }

        /** Returns the time since the last event time. The tick that contains it does not count. */
        private long quiet(int partition) {
            int last = -1;
            for (int i = 0; i < steps.size(); i++) {
                Step step = steps.get(i);
                boolean isOwn = step.partition >= 0 && (partition == -1 || step.partition == partition);
                boolean isFirst = isOwn && !known(i).contains(step.partition);
                boolean isHeard = isOwn
                        && (counts(step.time, step.now) || partition == -1 && counts(step.newest, step.now));
                last = isFirst || isHeard ? i : last;
            }
            long quiet = 0;
            boolean isNew = true;
            Step before = null;
            for (int i = 0; i < steps.size(); i++) {
                Step step = steps.get(i);
                if (step.partition >= 0) {
                    continue;
                }
                if (i > last) {
                    if (!isNew && (step.isFetching || known(i).isEmpty())) {
                        quiet += Math.max(0, Math.min(step.now - before.now, 400));
                    }
                    isNew = false;
                }
                before = step;
            }
            return quiet;
        }

        boolean isSilent(int partition) {
            return idleAfter > 0 && quiet(partition) >= idleAfter;
        }

        boolean isSilent() {
            Set<Integer> known = known(steps.size());
            return known.isEmpty() ? isSilent(-1) : known.stream().allMatch(this::isSilent);
        }

        long proposal() {
            long found = NONE;
            if (!isSilent()) {
                found = known(steps.size()).stream()
                        .filter(partition -> !isSilent(partition))
                        .mapToLong(this::mark)
                        .min()
                        .orElse(NONE);
            } else {
                long newest = NONE;
                long now = NONE;
                for (Step step : steps) {
                    now = step.now;
                    if (counts(step.newest, step.now)) {
                        newest = Math.max(newest, Math.min(step.newest, step.now));
                    }
                }
                found = newest == NONE ? NONE : Math.min(newest + quiet(-1) - Math.min(behind, idleAfter), now);
                found = known(steps.size()).stream().mapToLong(this::mark).reduce(found, Math::max);
            }
            return found;
        }
    }

    @Test
    void afterARestoreASubtaskWithoutPartitionsIsSilentSooner() {
        PartitionWatermarks fresh = new PartitionWatermarks(0, 30_000, 0, null);
        PartitionWatermarks restored = new PartitionWatermarks(0, 30_000, 0, null);
        restored.restore(PartitionWatermarks.NONE);
        for (long ms = 0; ms <= PartitionWatermarks.UNASSIGNED_RESTORED_MS; ms += Decoded.TICK_MS) {
            assertFalse(restored.isSilent());
            fresh.tick(ms, false);
            restored.tick(ms, false);
        }
        assertTrue(restored.isSilent());
        for (long ms = 1_200; ms <= PartitionWatermarks.UNASSIGNED_MS; ms += Decoded.TICK_MS) {
            assertFalse(fresh.isSilent());
            fresh.tick(ms, false);
        }
        assertTrue(fresh.isSilent());
    }
}
