package surecount;

import java.io.IOException;
import java.util.List;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TransactionDescription;

/**
 * The right of one start to write as a subtask of a sink: the epoch of a transactional id that never has a transaction.
 *
 * <p>Each start raises the epoch. The ids of transactions cannot serve for that: two jobs may use those of one pool
 * alternately, and never fence each other.
 */
record Lease(String id, long producerId, int epoch) {

    /** The id begins with the sink's prefix, for which the job has an ACL. */
    static String idOf(String prefix, int subtask) {
        return prefix + "-" + subtask + "-lease";
    }

    /** Raises the epoch of a transactional id. That aborts its open transaction, if it has one. */
    static Lease take(Admin admin, String id) throws IOException {
        var fenced = admin.fenceProducers(List.of(id));
        long producerId = StoredTopic.answer(fenced.producerId(id), "the producer of " + id);
        return new Lease(id, producerId, StoredTopic.answer(fenced.epochId(id), "the epoch of " + id));
    }

    /**
     * Ends the job if another start has taken the lease. Returns false if Kafka has forgotten the id, as it does after 7
     * days: then nobody has taken it within that time.
     */
    boolean confirm(Admin admin, String topic) throws IOException {
        TransactionDescription now = Outcomes.describe(admin, id);
        if (now != null && (now.producerId() != producerId || now.producerEpoch() > epoch)) {
            throw Start.refusal("another job has started to write " + topic + " for this pipeline, so this one has ended"
                    + " before it commits; if the other job has ended, too, start one from the newest snapshot of both");
        }
        return now != null;
    }
}
