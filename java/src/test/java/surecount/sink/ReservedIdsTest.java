package surecount.sink;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Properties;
import java.util.Random;
import java.util.Set;
import java.util.stream.IntStream;
import org.apache.flink.connector.kafka.sink.internal.ProducerPoolImpl;
import org.junit.jupiter.api.Test;

class ReservedIdsTest {

    @Test
    void noIdOfARestorableCheckpointIsUsedAgain() {
        for (int seed = 0; seed < 200; seed++) {
            usedIds(new Random(seed), 0.6);
        }
    }

    @Test
    void threeIdsAreEnoughWhileCheckpointsComplete() {
        assertEquals(3, usedIds(new Random(0), 1).size());
    }

    /** With {@code chance} each, a transaction has records, and a checkpoint completes. */
    private static Set<String> usedIds(Random random, double chance) {
        ReservedIds ids = new ReservedIds("p", 0, 0, new ProducerPoolImpl(new Properties(), producer -> {}, List.of()));
        Set<String> open = new HashSet<>(Set.of(ids.buildTransactionalId(0)));
        Set<String> used = new HashSet<>();
        List<String> restorable = new ArrayList<>();
        for (int checkpoint = 0; checkpoint < 50; checkpoint++) {
            restorable.addAll(open);
            ids.setOngoingTransactions(open);
            String next = IntStream.range(0, 100)
                    .mapToObj(ids::buildTransactionalId)
                    .filter(id -> !ids.getOngoingTransactions().contains(id))
                    .findFirst()
                    .orElseThrow();
            assertFalse(restorable.contains(next));
            used.add(next);
            if (random.nextDouble() < chance) {
                restorable = new ArrayList<>(open);
                open.clear();
            }
            if (random.nextDouble() < chance) {
                open.add(next);
            }
        }
        return used;
    }
}
