package surecount.sink;

import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.connector.kafka.sink.internal.ProducerPool;
import org.apache.flink.connector.kafka.sink.internal.TransactionNamingStrategyContextImpl;

/**
 * Keeps a writer from using a transactional id again while a restart may restore a checkpoint that lists it.
 *
 * <p>The connector reuses an id at the first barrier after its commit. If that checkpoint fails, the job restores the one
 * before it. Kafka can then no longer confirm the commit, and nothing aborts the id's new transaction.
 *
 * <p>A writer is not told of complete checkpoints. But a transaction ends only when one that lists it is complete.
 */
public final class ReservedIds extends TransactionNamingStrategyContextImpl {

    /** The first and the last snapshot that lists each id. They are numbered from the restored one on. */
    private final Map<String, Long> first = new HashMap<>();

    private final Map<String, Long> last = new HashMap<>();
    private long snapshot;
    private long oldestRestorable;

    public ReservedIds(String prefix, int subtask, long restoredCheckpoint, ProducerPool producers) {
        super(prefix, subtask, restoredCheckpoint, producers);
    }

    /** The writer calls this at its start and at each snapshot, before it chooses the next id. */
    @Override
    public void setOngoingTransactions(Collection<String> listed) {
        snapshot++;
        for (String id : listed) {
            first.putIfAbsent(id, snapshot);
            last.put(id, snapshot);
        }
        first.forEach((id, since) -> {
            if (!listed.contains(id)) {
                oldestRestorable = Math.max(oldestRestorable, since);
            }
        });
        last.values().removeIf(until -> until < oldestRestorable);
        first.keySet().retainAll(last.keySet());
        super.setOngoingTransactions(last.keySet());
    }
}
