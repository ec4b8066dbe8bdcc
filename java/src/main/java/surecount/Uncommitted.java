package surecount;

import java.io.IOException;
import java.util.Collection;
import java.util.HashSet;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.LongSupplier;

/**
 * Keeps a checkpoint from completing with a transaction that the broker may have aborted for its age.
 *
 * <p>A job that waits for a schema registry outlasts any number of failed checkpoints. If one completed later, the
 * records of such a transaction would be lost. So the writer fails, and the job writes them again after a restart.
 * Transactions without records do not time out: a job that is still waiting after that restart does not fail again.
 */
final class Uncommitted {

    /** The producer's property with the limit in ms. Without it, there is none. */
    static final String LIMIT_CONFIG = "surecount.max.uncommitted.ms";

    private static final long NONE = Long.MAX_VALUE;

    /** When the first record of each prepared transaction was written. A committer runs in the JVM of its writer. */
    private static final Map<String, Long> PREPARED = new ConcurrentHashMap<>();

    private final long limitMs;
    private final LongSupplier clockMs;
    private final Set<String> own = new HashSet<>();
    private long firstMs = NONE;

    Uncommitted(long limitMs, LongSupplier clockMs) {
        this.limitMs = limitMs;
        this.clockMs = clockMs;
    }

    /** Returns the guard for the writer of a sink with these properties. */
    static Uncommitted of(Properties properties) {
        String limit = properties.getProperty(LIMIT_CONFIG);
        return new Uncommitted(limit == null ? NONE : Long.parseLong(limit), () -> System.nanoTime() / 1_000_000);
    }

    /** Notes that the open transaction gets a record. */
    void written() {
        if (firstMs == NONE && limitMs != NONE) {
            firstMs = clockMs.getAsLong();
        }
    }

    /** Notes the ids with which the open transaction goes into a checkpoint. Throws if any transaction is too old. */
    void prepared(Collection<String> transactionalIds) throws IOException {
        own.retainAll(PREPARED.keySet());
        long oldestMs = own.stream().mapToLong(id -> PREPARED.getOrDefault(id, NONE)).reduce(firstMs, Math::min);
        if (oldestMs != NONE && clockMs.getAsLong() - oldestMs > limitMs) {
            throw new IOException("records have waited more than " + limitMs / 1000 + " s for a checkpoint, and Kafka"
                    + " aborts them after sink.transaction_timeout; the job restarts, and writes them again");
        }
        if (firstMs != NONE) {
            transactionalIds.forEach(id -> PREPARED.put(id, firstMs));
            own.addAll(transactionalIds);
            firstMs = NONE;
        }
    }

    /** Notes that a transaction is in a complete checkpoint. */
    static void committed(String transactionalId) {
        PREPARED.remove(transactionalId);
    }

    void close() {
        own.forEach(PREPARED::remove);
    }
}
