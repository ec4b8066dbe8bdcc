package surecount.sink;

import java.util.Collection;
import java.util.Set;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TransactionState;
import surecount.snapshots.StoredTopic.Content;

/**
 * What became of a transaction in a snapshot, by what Kafka still knows. {@link Outcomes} asks it.
 *
 * <p>A transaction is a producer id and an epoch: Flink takes a new epoch for each. Its end keeps the epoch or raises it
 * by one, depending on the transaction version. An abort by the broker always raises it, and the raised epoch is given
 * to no producer. So a commit at either epoch proves that the transaction is committed.
 */
public enum Outcome {
    /** It waits for its commit. */
    OPEN,
    COMMITTED,
    /** Its records can be copied from the topic. */
    ABORTED,
    /** It is aborted, and Kafka has deleted some of its records. */
    LOST,
    /** Neither the coordinator nor the topic has a trace of its end. */
    UNKNOWN;

    private static final Set<TransactionState> COMMITS =
            Set.of(TransactionState.PREPARE_COMMIT, TransactionState.COMPLETE_COMMIT);
    private static final Set<TransactionState> ABORTS =
            Set.of(TransactionState.PREPARE_ABORT, TransactionState.COMPLETE_ABORT);

    /** A batch of the transaction's producer. */
    record Batch(int epoch, Content content) {}

    /** Judges by the coordinator's description of the transaction's producer, which is null if it has none. */
    static Outcome byCoordinator(TransactionDescription producer, int epoch) {
        if (producer == null) {
            return UNKNOWN;
        }
        int raisedBy = producer.producerEpoch() - epoch;
        if (raisedBy != 0 && raisedBy != 1) {
            return UNKNOWN;
        }
        if (COMMITS.contains(producer.state())) {
            return COMMITTED;
        }
        if (ABORTS.contains(producer.state())) {
            return ABORTED;
        }
        return raisedBy == 0 && producer.state() != TransactionState.EMPTY ? OPEN : UNKNOWN;
    }

    /** Judges by the producer's batches in one partition, in their order. Any of them may have been deleted. */
    static Outcome byPartition(Collection<Batch> batches, int epoch) {
        boolean followsItsRecords = false;
        for (Batch batch : batches) {
            int raisedBy = batch.epoch() - epoch;
            if (batch.content() == Content.COMMIT && (raisedBy == 1 || (raisedBy == 0 && followsItsRecords))) {
                return COMMITTED;
            }
            // Without its records, the marker may be that of the next transaction.
            if (batch.content() == Content.ABORT && followsItsRecords) {
                return ABORTED;
            }
            followsItsRecords = batch.content() == Content.RECORDS && raisedBy == 0;
        }
        return UNKNOWN;
    }

    /** Joins both judgements. The topic goes first: the coordinator may speak of the next transaction's abort. */
    static Outcome ofEnded(TransactionDescription producer, int epoch, Outcome byTopic) {
        if (byTopic == UNKNOWN && byCoordinator(producer, epoch) == ABORTED) {
            return ABORTED;
        }
        return byTopic;
    }
}
