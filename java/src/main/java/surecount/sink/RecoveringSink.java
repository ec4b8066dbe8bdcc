package surecount.sink;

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
import org.apache.flink.connector.kafka.sink.internal.KafkaCommitter;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.connector.sink2.CommittableMessage;
import org.apache.flink.streaming.api.connector.sink2.SupportsPostCommitTopology;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.lineage.LineageVertex;
import org.apache.flink.streaming.api.lineage.LineageVertexProvider;
import surecount.base.Internals;
import surecount.base.JobClassLoader;
import surecount.outputs.Written;

/** An exactly-once Kafka sink with a {@link GuardedWriter} and a {@link RecoveringCommitter}. */
public final class RecoveringSink
        implements Sink<byte[][]>,
                SupportsWriterState<byte[][], WriterState>,
                SupportsCommitter<KafkaCommittable>,
                SupportsPostCommitTopology<KafkaCommittable>,
                LineageVertexProvider {

    private static final long serialVersionUID = 1L;

    private final KafkaSink<byte[][]> sink;
    private final Properties properties;

    /** {@code properties} are those of the sink's producers. */
    public RecoveringSink(KafkaSink<byte[][]> sink, Properties properties) {
        this.sink = sink;
        this.properties = properties;
    }

    @Override
    public SinkWriter<byte[][]> createWriter(WriterInitContext context) throws IOException {
        return restoreWriter(context, List.of());
    }

    @Override
    public StatefulSinkWriter<byte[][], WriterState> restoreWriter(
            WriterInitContext context, Collection<WriterState> state) throws IOException {
        Internals.requireForKafka("sink", properties);
        JobClassLoader.releaseAtEnd(context.getUserCodeClassLoader()); // a user's job may have no other part of ours
        return GuardedWriter.restore(sink, properties, topic(), prefix(), context, state);
    }

    @Override
    public SimpleVersionedSerializer<WriterState> getWriterStateSerializer() {
        return new WriterState.Serializer(sink.getWriterStateSerializer());
    }

    @Override
    public Committer<KafkaCommittable> createCommitter(CommitterInitContext context) {
        Internals.requireForKafka("sink", properties); // it may repeat commits before the writer starts
        KafkaCommitter committer = (KafkaCommitter) sink.createCommitter(context);
        return new RecoveringCommitter(committer, properties, topic(), prefix(), context);
    }

    private String prefix() {
        return Internals.get(sink, "transactionalIdPrefix");
    }

    private String topic() {
        return Internals.<Written>get(sink, "recordSerializer").topic();
    }

    @Override
    public SimpleVersionedSerializer<KafkaCommittable> getCommittableSerializer() {
        return new Transaction.Serializer(sink.getCommittableSerializer());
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
