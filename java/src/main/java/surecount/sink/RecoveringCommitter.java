package surecount.sink;

import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.internal.KafkaCommitter;
import org.apache.flink.connector.kafka.sink.internal.TransactionFinished;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import surecount.snapshots.Start;

/**
 * Kafka's committer, which loses no transaction.
 *
 * <p>A commit that Kafka refuses fails the task. Flink then restores the checkpoint that lists the transaction, so all
 * aborts take one path. At a restore, the committer asks for the {@link Outcome} of each transaction, and follows its
 * {@link Settlement}. It hands aborted ones to the writer, which copies their records.
 */
final class RecoveringCommitter implements Committer<KafkaCommittable> {

    private static final Logger LOG = LoggerFactory.getLogger(RecoveringCommitter.class);

    private final KafkaCommitter committer;
    private final Properties properties;
    private final String topic;
    private final SharedAdmin admin;
    private final SinkSubtask subtask;
    private final long checkpoint;

    RecoveringCommitter(
            KafkaCommitter committer, Properties properties, String topic, String prefix, CommitterInitContext context) {
        this.committer = committer;
        this.properties = properties;
        this.topic = topic;
        this.admin = new SharedAdmin(context.getJobInfo().getJobId(), properties);
        this.checkpoint = context.getRestoredCheckpointId().orElse(0);
        admin.get(); // a writer starts after its committer, and takes the same client
        this.subtask = SinkSubtask.begin(context, prefix, properties.getProperty(Commits.GROUP_CONFIG));
    }

    @Override
    public void commit(Collection<CommitRequest<KafkaCommittable>> requests) throws IOException, InterruptedException {
        for (CommitRequest<KafkaCommittable> request : requests) {
            // A transaction without a producer was read from bytes, as from a snapshot.
            if (request.getCommittable().getProducer().isPresent()) {
                commitOrFail(request);
            } else {
                settle(request);
            }
        }
    }

    private void commitOrFail(CommitRequest<KafkaCommittable> request) throws IOException, InterruptedException {
        String id = request.getCommittable().getTransactionalId();
        Attempt attempt = new Attempt(request);
        committer.commit(List.of(attempt));
        if (attempt.failure != null) {
            subtask.commits.failed();
            throw new IOException("Kafka has not committed the transaction " + id + ", as after sink.transaction_timeout;"
                    + " the job restarts, and writes its records to " + topic + " again", attempt.failure);
        }
        if (!attempt.isPostponed) {
            subtask.commits.committed(id);
        }
    }

    private void settle(CommitRequest<KafkaCommittable> request) throws IOException, InterruptedException {
        KafkaCommittable transaction = request.getCommittable();
        String id = transaction.getTransactionalId();
        Outcomes outcomes = new Outcomes(admin.get(), properties, topic);
        Outcomes.Finding finding = outcomes.find(transaction);
        // Some topics are read by their order, so a later transaction must not be committed before the copy.
        if (finding.outcome() == Outcome.OPEN && !subtask.aborted.isEmpty()) {
            Lease.take(admin.get(), id);
            finding = outcomes.find(transaction);
        }
        Settlement settlement = Settlement.of(finding.outcome(), checkpoint, properties);
        LOG.info("The transaction {} of checkpoint {} is {}: {}", id, checkpoint, finding.outcome(), settlement);
        switch (settlement) {
            case COMMIT -> commitOrFail(request);
            case SKIP -> finish(request);
            case COPY, COPY_REST -> {
                boolean mustBeWhole = settlement == Settlement.COPY;
                subtask.aborted.add(new AbortedTransaction(transaction, finding.extent(), checkpoint, mustBeWhole));
                // The next checkpoint lists the copy in its place. After a failure before that, it is copied again.
                finish(request);
            }
            case REFUSE -> throw Start.refusal(Settlement.refusal(finding.outcome(), checkpoint, id, topic));
        }
    }

    private void finish(CommitRequest<KafkaCommittable> request) {
        // The writer keeps the id until it is told of its end.
        committer.getBackchannel().send(TransactionFinished.successful(request.getCommittable().getTransactionalId()));
        request.signalAlreadyCommitted();
    }

    @Override
    public void close() throws IOException {
        subtask.close();
        try (admin) {
            committer.close();
        }
    }

    /** A request that keeps Kafka's refusal. Flink's own would only count it, and continue. */
    private static final class Attempt implements CommitRequest<KafkaCommittable> {
        private final CommitRequest<KafkaCommittable> request;
        private Throwable failure;
        private boolean isPostponed;

        Attempt(CommitRequest<KafkaCommittable> request) {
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
            failure = reason;
        }

        @Override
        public void signalFailedWithUnknownReason(Throwable reason) {
            failure = reason;
        }

        @Override
        public void retryLater() {
            isPostponed = true;
            request.retryLater();
        }

        @Override
        public void updateAndRetryLater(KafkaCommittable committable) {
            isPostponed = true;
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
