package surecount;

import java.io.IOException;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.TransactionalIdNotFoundException;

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

    /** {@code properties} are those with which the admin client connects. */
    public Outcomes(Admin admin, Properties properties, String topic) {
        this.admin = admin;
        this.properties = properties;
        this.topic = topic;
    }

    /** Throws IOException if Kafka does not answer: that is no reason to doubt a transaction. */
    public Outcome of(String transactionalId, long producerId, int epoch) throws IOException, InterruptedException {
        TransactionDescription producer = describe(transactionalId, producerId);
        Outcome known = Outcome.byCoordinator(producer, epoch);
        if (known == Outcome.OPEN || known == Outcome.COMMITTED) {
            return known;
        }
        try (MarkerSearch search = new MarkerSearch(admin, properties, producerId, epoch)) {
            return Outcome.ofEnded(producer, epoch, search.in(topic));
        } catch (ExecutionException e) {
            throw new IOException(topic + " cannot be searched for the transaction " + transactionalId, e.getCause());
        }
    }

    /** Returns null if the id is forgotten, or has another producer id by now, as after its last epoch. */
    private TransactionDescription describe(String transactionalId, long producerId)
            throws IOException, InterruptedException {
        try {
            TransactionDescription found =
                    admin.describeTransactions(List.of(transactionalId)).description(transactionalId).get();
            return found.producerId() == producerId ? found : null;
        } catch (ExecutionException e) {
            if (e.getCause() instanceof TransactionalIdNotFoundException) {
                return null;
            }
            throw new IOException("the transaction " + transactionalId + " cannot be described", e.getCause());
        }
    }
}
