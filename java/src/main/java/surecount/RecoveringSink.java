package surecount;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.SupportsCommitter;
import org.apache.flink.api.connector.sink2.SupportsWriterState;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaWriterState;
import org.apache.flink.connector.kafka.sink.KafkaWriters;
import org.apache.flink.connector.kafka.sink.internal.FlinkKafkaInternalProducer;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.KafkaException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.InterruptException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.flink.streaming.api.connector.sink2.CommittableMessage;
import org.apache.flink.streaming.api.connector.sink2.SupportsPostCommitTopology;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.lineage.LineageVertex;
import org.apache.flink.streaming.api.lineage.LineageVertexProvider;

/**
 * A Kafka sink that does not count a transaction as lost if it was committed before a restart.
 *
 * <p>After a restart, Flink commits the transactions of the restored checkpoint again. A commit of Kafka's transaction
 * version 2 raises the producer's epoch. Flink's connector repeats the commit as an older version would, so Kafka
 * refuses it, and Flink counts a failed commit. This sink then repeats it as version 2 does. Kafka confirms that if the
 * transaction is committed, and otherwise refuses it again.
 */
final class RecoveringSink
        implements Sink<byte[][]>,
                SupportsWriterState<byte[][], KafkaWriterState>,
                SupportsCommitter<KafkaCommittable>,
                SupportsPostCommitTopology<KafkaCommittable>,
                LineageVertexProvider {

    private static final long serialVersionUID = 1L;

    private final KafkaSink<byte[][]> sink;
    private final Properties properties;

    /** {@code properties} are those of the sink's producers. */
    RecoveringSink(KafkaSink<byte[][]> sink, Properties properties) {
        this.sink = sink;
        this.properties = properties;
    }

    @Override
    public SinkWriter<byte[][]> createWriter(WriterInitContext context) throws IOException {
        return restoreWriter(context, List.of());
    }

    @Override
    public StatefulSinkWriter<byte[][], KafkaWriterState> restoreWriter(
            WriterInitContext context, Collection<KafkaWriterState> state) throws IOException {
        Internals.requireForKafka("sink", properties);
        JobClassLoader.releaseAtEnd(context.getUserCodeClassLoader()); // every job has a sink
        return new GuardedWriter(KafkaWriters.restore(sink, context, state), Uncommitted.of(properties));
    }

    @Override
    public SimpleVersionedSerializer<KafkaWriterState> getWriterStateSerializer() {
        return sink.getWriterStateSerializer();
    }

    @Override
    public Committer<KafkaCommittable> createCommitter(CommitterInitContext context) {
        Internals.requireForKafka("sink", properties); // it may repeat commits before the writer starts
        return new Recovering(sink.createCommitter(context));
    }

    @Override
    public SimpleVersionedSerializer<KafkaCommittable> getCommittableSerializer() {
        return sink.getCommittableSerializer();
    }

    @Override
    public void addPostCommitTopology(DataStream<CommittableMessage<KafkaCommittable>> committables) {
        sink.addPostCommitTopology(committables);
    }

    @Override
    public LineageVertex getLineageVertex() {
        return sink.getLineageVertex();
    }

    @SuppressWarnings("try") // Flink declares that closing a committer may be interrupted
    private final class Recovering implements Committer<KafkaCommittable> {
        private final Committer<KafkaCommittable> committer;

        Recovering(Committer<KafkaCommittable> committer) {
            this.committer = committer;
        }

        @Override
        public void commit(Collection<CommitRequest<KafkaCommittable>> requests)
                throws IOException, InterruptedException {
            List<CommitRequest<KafkaCommittable>> checked = new ArrayList<>();
            requests.forEach(request -> checked.add(new Checked(request)));
            requests.forEach(request -> Uncommitted.committed(request.getCommittable().getTransactionalId()));
            committer.commit(checked);
        }

        @Override
        public void close() throws Exception {
            committer.close();
        }
    }

    /** Asks Kafka once more before it reports a failure. */
    private final class Checked implements Committer.CommitRequest<KafkaCommittable> {
        private final Committer.CommitRequest<KafkaCommittable> request;

        Checked(Committer.CommitRequest<KafkaCommittable> request) {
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
            KafkaCommittable committable = getCommittable();
            // Only a transaction from a checkpoint has no producer.
            if (committable.getProducer().isEmpty() && wasCommitted(committable)) {
                request.signalAlreadyCommitted();
            } else {
                request.signalFailedWithKnownReason(reason);
            }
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

    /** Repeats a commit as a client of transaction version 2, and returns whether Kafka confirms it. */
    private boolean wasCommitted(KafkaCommittable committable) {
        Properties own = new Properties();
        own.putAll(properties);
        own.put("key.serializer", ByteArraySerializer.class.getName());
        own.put("value.serializer", ByteArraySerializer.class.getName());
        try (var producer = new FlinkKafkaInternalProducer<byte[], byte[]>(own, committable.getTransactionalId())) {
            producer.resumeTransaction(committable.getProducerId(), committable.getEpoch());
            useVersion2(producer);
            producer.commitTransaction();
            return true;
        } catch (InterruptException e) {
            throw e; // the task is cancelled
        } catch (KafkaException e) {
            return false;
        }
    }

    /** Sets what Kafka's producer itself sets when it begins a transaction. */
    static void useVersion2(KafkaProducer<?, ?> producer) {
        Internals.set(Internals.get(producer, "transactionManager"), "isTransactionV2Enabled", true);
    }
}
