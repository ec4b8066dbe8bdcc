package surecount;

import java.io.IOException;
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
import org.apache.flink.connector.kafka.sink.internal.KafkaCommitter;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.connector.sink2.CommittableMessage;
import org.apache.flink.streaming.api.connector.sink2.SupportsPostCommitTopology;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.lineage.LineageVertex;
import org.apache.flink.streaming.api.lineage.LineageVertexProvider;

/** An exactly-once Kafka sink with a {@link GuardedWriter} and a {@link RecoveringCommitter}. */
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
        JobClassLoader.releaseAtEnd(context.getUserCodeClassLoader()); // a user's job may have no other part of ours
        try (SharedAdmin admin = new SharedAdmin(context.getJobInfo().getJobId(), properties)) {
            var writer = KafkaWriters.restore(sink, context, state, admin.get());
            return new GuardedWriter(writer, Uncommitted.of(properties));
        }
    }

    @Override
    public SimpleVersionedSerializer<KafkaWriterState> getWriterStateSerializer() {
        return sink.getWriterStateSerializer();
    }

    @Override
    public Committer<KafkaCommittable> createCommitter(CommitterInitContext context) {
        Internals.requireForKafka("sink", properties); // it may repeat commits before the writer starts
        Committer<KafkaCommittable> committer = sink.createCommitter(context);
        if (committer instanceof KafkaCommitter ofTransactions) {
            return new RecoveringCommitter(ofTransactions, properties, topic(), context);
        }
        return committer;
    }

    private String topic() {
        return Internals.<Written>get(sink, "recordSerializer").topic();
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
}
