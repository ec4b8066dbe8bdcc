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
        fetches.setSilent(true);
        assertEquals(List.of(1, SilentFetches.WAIT_MS), List.of(config.minBytes, config.maxWaitMs));
        fetches.setSilent(false);
        assertEquals(List.of(4_096, 250), List.of(config.minBytes, config.maxWaitMs));
    }

    @Test
    void otherConsumersKeepTheirSettings() {
        for (FetchConfig config : List.of(config(1, 500), config(4_096, 5_000))) {
            var before = List.of(config.minBytes, config.maxWaitMs);
            new SilentFetches(config).setSilent(true);
            assertEquals(before, List.of(config.minBytes, config.maxWaitMs));
        }
    }
}
