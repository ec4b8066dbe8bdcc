package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.HashSet;
import java.util.Set;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.util.FlinkRuntimeException;
import org.junit.jupiter.api.Test;

class StalledPartitionsTest {

    private static final TopicPartition REMOTE = new TopicPartition("in", 0);
    private static final TopicPartition OTHER = new TopicPartition("in", 1);

    private final Set<TopicPartition> behind = new HashSet<>(Set.of(REMOTE));
    private double answers;
    private long nowMs;
    private final StalledPartitions stalls = new StalledPartitions(() -> behind, () -> answers);

    /** An empty poll, and a second later one that has records of these partitions. */
    private void answer(TopicPartition... advanced) {
        answers++;
        stalls.polled(Set.of(), nowMs);
        nowMs += 1_000;
        stalls.polled(Set.of(advanced), nowMs);
    }

    @Test
    void fetchesWaitLongerUntilTheConsumerHasCaughtUp() {
        for (int second = 0; second < 30; second++) {
            answer();
        }
        answer(REMOTE);
        answer(REMOTE);
        assertEquals(StalledPartitions.LONGEST_WAIT_MS, stalls.waitMs());
        behind.clear();
        answer();
        assertEquals(0, stalls.waitMs());
    }

    @Test
    void aStallFailsAlthoughAnotherPartitionGetsRecords() {
        var failure = assertThrows(FlinkRuntimeException.class, () -> {
            while (nowMs < 2 * StalledPartitions.PATIENCE_MS) {
                answer(OTHER);
            }
        });
        assertTrue(nowMs >= StalledPartitions.PATIENCE_MS);
        assertTrue(failure.getMessage().contains("[in-0]"), failure.getMessage());
    }

    @Test
    void partitionsMayTakeTurnsForLongerThanThePatience() {
        for (int number = 0; number < 300; number++) {
            behind.add(new TopicPartition("in", number));
        }
        for (int number = 0; number < 300; number++) {
            answer(new TopicPartition("in", number));
        }
        assertTrue(nowMs > 2 * StalledPartitions.PATIENCE_MS);
    }

    @Test
    void neitherAnOutageNorBufferedRecordsAreAStall() {
        answer();
        for (int second = 0; second < 600; second++) {
            stalls.polled(Set.of(), nowMs += 1_000);
        }
        for (int second = 0; second < 600; second++) {
            answers++;
            stalls.polled(Set.of(OTHER), nowMs += 1_000);
        }
        assertEquals(0, stalls.waitMs());
    }
}
