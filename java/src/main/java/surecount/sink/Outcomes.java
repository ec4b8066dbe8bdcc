package surecount.sink;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.TransactionalIdNotFoundException;
import surecount.snapshots.StoredTopic;

/**
 * Asks Kafka for the {@link Outcome} of transactions in one topic. Sinks use it, and so does the check before a start.
 *
 * <p>The coordinator answers at once, but knows only the last transaction of an id, and forgets an unused id after 7
 * days. The topic knows a transaction for as long as it keeps its records. A sink's own ACLs allow both questions.
 */
public final class Outcomes {

    private final Admin admin;
    private final Properties properties;
    private final String topic;

    /** An outcome. If it is ABORTED or LOST, {@code extent} says where to copy records from. */
    record Finding(Outcome outcome, Extent extent) {}

    /** {@code properties} are those with which the admin client connects. */
    public Outcomes(Admin admin, Properties properties, String topic) {
        this.admin = admin;
        this.properties = properties;
        this.topic = topic;
    }

    /** Throws IOException if Kafka does not answer: that is no reason to doubt a transaction. */
    public Outcome of(String transactionalId, long producerId, int epoch) throws IOException {
        return find(new KafkaCommittable(producerId, (short) epoch, transactionalId, null)).outcome();
    }

    /** Throws like {@link #of}. */
    Finding find(KafkaCommittable transaction) throws IOException {
        TransactionDescription producer = describe(admin, transaction.getTransactionalId());
        // An id gets another producer id after its last epoch, and after Kafka has forgotten it.
        if (producer != null && producer.producerId() != transaction.getProducerId()) {
            producer = null;
        }
        Outcome known = Outcome.byCoordinator(producer, transaction.getEpoch());
        if (known == Outcome.OPEN || known == Outcome.COMMITTED) {
            return new Finding(known, null);
        }
        try (StoredTopic stored = new StoredTopic(admin, properties, topic)) {
            Extent extent = Transaction.extentOf(transaction);
            return extent == null ? search(stored, transaction, producer) : look(stored, transaction, producer, extent);
        }
    }

    private static Finding search(StoredTopic topic, KafkaCommittable transaction, TransactionDescription producer)
            throws IOException {
        MarkerSearch search = new MarkerSearch(topic, transaction.getProducerId(), transaction.getEpoch());
        Outcome outcome = Outcome.ofEnded(producer, transaction.getEpoch(), search.outcome());
        if (outcome != Outcome.ABORTED) {
            return new Finding(outcome, null);
        }
        return new Finding(search.isWhole() ? Outcome.ABORTED : Outcome.LOST, search.extent());
    }

    private static Finding look(
            StoredTopic topic, KafkaCommittable transaction, TransactionDescription producer, Extent extent)
            throws IOException {
        Map<Integer, Long> firsts = topic.firsts();
        Map<Integer, Long> ends = topic.ends();
        Outcome byTopic = Outcome.UNKNOWN;
        boolean isWhole = true;
        for (var entry : extent.spans().entrySet()) {
            int partition = entry.getKey();
            Extent.Span span = entry.getValue();
            long first = firsts.getOrDefault(partition, 0L);
            isWhole &= first <= span.first;
            if (byTopic == Outcome.UNKNOWN && first <= span.last) {
                byTopic = markerAfter(topic, partition, span.last, ends.getOrDefault(partition, 0L), transaction);
            }
        }
        if (byTopic == Outcome.UNKNOWN) {
            // A marker may outlast the records before it.
            byTopic = new MarkerSearch(topic, transaction.getProducerId(), transaction.getEpoch()).outcome();
        }
        Outcome outcome = Outcome.ofEnded(producer, transaction.getEpoch(), byTopic);
        return new Finding(outcome == Outcome.ABORTED && !isWhole ? Outcome.LOST : outcome, extent);
    }

    /** Reads from the transaction's last record in a partition to the marker that follows it. */
    private static Outcome markerAfter(
            StoredTopic topic, int partition, long last, long end, KafkaCommittable transaction) throws IOException {
        List<Outcome.Batch> batches = new ArrayList<>();
        topic.read(partition, last, end, batch -> {
            if (batch.producerId() != transaction.getProducerId()) {
                return true;
            }
            batches.add(new Outcome.Batch(batch.producerEpoch(), StoredTopic.contentOf(batch)));
            return !batch.isControlBatch();
        });
        return Outcome.byPartition(batches, transaction.getEpoch());
    }

    /** Returns what the coordinator knows of a transactional id, or null if it has forgotten it. */
    static TransactionDescription describe(Admin admin, String transactionalId) throws IOException {
        try {
            var asked = admin.describeTransactions(List.of(transactionalId)).description(transactionalId);
            return StoredTopic.answer(asked, "the state of the transaction " + transactionalId);
        } catch (IOException e) {
            if (e.getCause() instanceof TransactionalIdNotFoundException) {
                return null;
            }
            throw e;
        }
    }
}
