package surecount.sink;

import java.io.IOException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;
import surecount.snapshots.StoredTopic;

/**
 * Searches an output topic for records that a job has committed after a snapshot. A start from there would repeat them.
 *
 * <p>Subtasks interleave in a partition, and commands write there, too. So each writer looks only for its own
 * producers, after its own {@link WriterState.Reach}.
 */
final class LaterOutput {

    /** Tells whether a committed transaction is later than the snapshot. */
    interface Attribution {
        boolean isLater(long producerId, long committedMs) throws IOException;
    }

    private final Admin admin;
    private final StoredTopic topic;
    private final Map<Long, String> idsByProducer = new HashMap<>();
    private final Set<Long> undecided = new HashSet<>();
    private String found;

    LaterOutput(Admin admin, StoredTopic topic) {
        this.admin = admin;
        this.topic = topic;
    }

    /** Returns the place of the first committed record from these offsets on that counts, or null. */
    String find(Map<Integer, Long> from, Attribution attribution) throws IOException {
        found = null;
        undecided.clear();
        Map<Integer, Long> ends = topic.ends();
        if (ends.entrySet().stream().allMatch(end -> end.getValue() <= from.getOrDefault(end.getKey(), 0L))) {
            return null;
        }
        for (var first : topic.firsts().entrySet()) {
            int partition = first.getKey();
            long begin = Math.max(first.getValue(), from.getOrDefault(partition, 0L));
            Map<Long, Long> open = new HashMap<>();
            topic.read(partition, begin, ends.getOrDefault(partition, 0L), batch -> note(partition, batch, open, attribution));
            if (found != null) {
                return found;
            }
            undecided.addAll(open.keySet());
        }
        return null;
    }

    /** {@code open} has the first offset of each producer's transaction that has no marker yet. */
    private boolean note(int partition, RecordBatch batch, Map<Long, Long> open, Attribution attribution)
            throws IOException {
        if (!batch.isTransactional()) {
            return true;
        }
        StoredTopic.Content content = StoredTopic.contentOf(batch);
        if (content == StoredTopic.Content.RECORDS) {
            open.putIfAbsent(batch.producerId(), batch.baseOffset());
            return true;
        }
        Long offset = open.remove(batch.producerId());
        boolean isCommitted = offset != null && content == StoredTopic.Content.COMMIT;
        if (isCommitted && attribution.isLater(batch.producerId(), batch.maxTimestamp())) {
            found = topic.name() + " partition " + partition + ", offset " + offset;
        }
        return found == null;
    }

    /** Returns the transactional ids whose records had no marker yet in the last search. */
    Set<String> undecidedIds() throws IOException {
        Set<String> ids = new HashSet<>();
        for (long producerId : undecided) {
            ids.add(idOf(producerId));
        }
        return ids;
    }

    /** Returns the transactional id of a producer. It is empty if Kafka has forgotten it, or hides it from this user. */
    String idOf(long producerId) throws IOException {
        if (!idsByProducer.containsKey(producerId)) {
            var asked = admin.listTransactions(new ListTransactionsOptions().filterProducerIds(Set.of(producerId)));
            idsByProducer.put(producerId, "");
            for (var listed : StoredTopic.answer(asked.all(), "the transactional id of producer " + producerId)) {
                idsByProducer.put(listed.producerId(), listed.transactionalId());
            }
        }
        return idsByProducer.get(producerId);
    }
}
