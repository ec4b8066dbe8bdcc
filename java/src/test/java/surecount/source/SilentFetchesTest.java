package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.internals.FetchConfig;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.IsolationLevel;
import org.junit.jupiter.api.Test;

class SilentFetchesTest {

    private static FetchConfig config(int minBytes, int maxWaitMs) {
        return new FetchConfig(minBytes, 1 << 20, maxWaitMs, 1 << 20, 500, true, "", IsolationLevel.READ_COMMITTED);
    }

    @Test
    void aGatheringConsumerWaitsForTheFirstByteInSilence() {
        FetchConfig config = config(4_096, 250);
        var fetches = new SilentFetches(config);
        fetches.set(true, 0);
        assertEquals(List.of(1, SilentFetches.WAIT_MS), List.of(config.minBytes, config.maxWaitMs));
        fetches.set(false, 0);
        assertEquals(List.of(4_096, 250), List.of(config.minBytes, config.maxWaitMs));
    }

    @Test
    void eachConsumerWaitsAsLongAsAStallNeeds() {
        for (FetchConfig config : List.of(config(1, 500), config(4_096, 250))) {
            new SilentFetches(config).set(false, 3_000);
            assertEquals(List.of(1, 3_000), List.of(config.minBytes, config.maxWaitMs));
        }
    }

    @Test
    void otherConsumersKeepTheirSettings() {
        for (FetchConfig config : List.of(config(1, 500), config(4_096, 5_000))) {
            var before = List.of(config.minBytes, config.maxWaitMs);
            new SilentFetches(config).set(true, 0);
            assertEquals(before, List.of(config.minBytes, config.maxWaitMs));
        }
    }
}
