package surecount;

import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.internal.KafkaCommitter;
import org.apache.flink.connector.kafka.sink.internal.TransactionFinished;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Kafka's committer, which commits a restored transaction only if that is still open.
 *
 * <p>Flink repeats all commits of a restored snapshot. Kafka refuses that for a transaction that it has committed with
 * transaction version 2, or whose id it has forgotten, just as for an aborted one. So this committer asks for the {@link
 * Outcome} first, and follows its {@link Settlement}.
 */
final class RecoveringCommitter implements Committer<KafkaCommittable> {

    private static final Logger LOG = LoggerFactory.getLogger(RecoveringCommitter.class);

    private final KafkaCommitter committer;
    private final Properties properties;
    private final String topic;
    private final SharedAdmin admin;
    private final long checkpoint;

    RecoveringCommitter(KafkaCommitter committer, Properties properties, String topic, CommitterInitContext context) {
        this.committer = committer;
        this.properties = properties;
        this.topic = topic;
        this.admin = new SharedAdmin(context.getJobInfo().getJobId(), properties);
        this.checkpoint = context.getRestoredCheckpointId().orElse(0);
        admin.get(); // a writer starts after its committer, and takes the same client
    }

    @Override
    public void commit(Collection<CommitRequest<KafkaCommittable>> requests) throws IOException, InterruptedException {
        for (CommitRequest<KafkaCommittable> request : requests) {
            KafkaCommittable transaction = request.getCommittable();
            Uncommitted.committed(transaction.getTransactionalId());
            // A transaction without a producer was read from bytes, as from a snapshot.
            if (transaction.getProducer().isPresent()) {
                committer.commit(List.of(request));
            } else {
                settle(request);
            }
        }
    }

    private void settle(CommitRequest<KafkaCommittable> request) throws IOException, InterruptedException {
        KafkaCommittable transaction = request.getCommittable();
        String id = transaction.getTransactionalId();
        Outcomes outcomes = new Outcomes(admin.get(), properties, topic);
        Outcome outcome = outcomes.of(id, transaction.getProducerId(), transaction.getEpoch());
        Settlement settlement = Settlement.of(outcome, checkpoint, properties.getProperty(Settlement.CONFIG));
        LOG.info("The transaction {} of checkpoint {} is {}: {}", id, checkpoint, outcome, settlement);
        switch (settlement) {
            case COMMIT -> committer.commit(List.of(new Open(request)));
            case SKIP -> {
                // The writer keeps the id until it is told of its end.
                committer.getBackchannel().send(TransactionFinished.successful(id));
                request.signalAlreadyCommitted();
            }
            case COUNT_AS_LOST -> {
                IOException loss = new IOException("the records of the transaction " + id + " are missing in " + topic);
                LOG.error("A commit of checkpoint {} has failed.", checkpoint, loss);
                committer.getBackchannel().send(TransactionFinished.erroneously(id));
                request.signalFailedWithKnownReason(loss);
            }
            case REFUSE -> throw new SuppressRestartsException(
                    new IllegalStateException(Settlement.refusal(outcome, checkpoint, id, topic)));
        }
    }

    @Override
    public void close() throws IOException {
        try (admin) {
            committer.close();
        }
    }

    /**
     * The request for a transaction that was open a moment ago. If Kafka refuses the commit, Flink repeats the request,
     * and the outcome is asked again: the last commit of the failed task may have arrived in between.
     */
    private static final class Open implements CommitRequest<KafkaCommittable> {
        private final CommitRequest<KafkaCommittable> request;

        Open(CommitRequest<KafkaCommittable> request) {
            this.request = request;
        }

        @Override
        public KafkaCommittable getCommittable() {
            return request.getCommittable();
        }

        @Override
        public int getNumberOfRetries() {
            return request.getNumberOfRetries();
        }

        @Override
        public void signalFailedWithKnownReason(Throwable reason) {
            request.retryLater();
        }

        @Override
        public void signalFailedWithUnknownReason(Throwable reason) {
            request.signalFailedWithUnknownReason(reason);
        }

        @Override
        public void retryLater() {
            request.retryLater();
        }

        @Override
        public void updateAndRetryLater(KafkaCommittable committable) {
            request.updateAndRetryLater(committable);
        }

        @Override
        public void signalAlreadyCommitted() {
            request.signalAlreadyCommitted();
        }

        @Override
        public String toString() {
            return request.toString(); // Kafka's committer logs it
        }
    }
}
