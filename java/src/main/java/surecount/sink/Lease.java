package surecount.sink;

import java.io.IOException;
import java.util.List;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TransactionDescription;
import surecount.snapshots.StoredTopic;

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

    enum Status {
        HELD,
        /** Kafka forgets the id after 7 days. So nobody has taken it within that time. */
        FORGOTTEN,
        TAKEN
    }

    Status status(Admin admin) throws IOException {
        TransactionDescription now = Outcomes.describe(admin, id);
        if (now == null) {
            return Status.FORGOTTEN;
        }
        return now.producerId() != producerId || now.producerEpoch() > epoch ? Status.TAKEN : Status.HELD;
    }
}
