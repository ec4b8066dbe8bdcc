package surecount;

import java.io.IOException;
import java.util.Collection;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.KafkaWriterState;

/** Kafka's writer, which reports its transactions to {@link Uncommitted}. */
final class GuardedWriter extends ClosingWriter<byte[][], KafkaWriterState, KafkaCommittable> {

    private final Uncommitted uncommitted;

    @SuppressWarnings("unchecked") // the class of Kafka's writer is not public
    GuardedWriter(SinkWriter<byte[][]> writer, Uncommitted uncommitted) {
        super(
                (StatefulSinkWriter<byte[][], KafkaWriterState>) writer,
                (CommittingSinkWriter<byte[][], KafkaCommittable>) writer);
        this.uncommitted = uncommitted;
    }

    @Override
    public void write(byte[][] element, Context context) throws IOException, InterruptedException {
        uncommitted.written();
        super.write(element, context);
    }

    @Override
    public Collection<KafkaCommittable> prepareCommit() throws IOException, InterruptedException {
        Collection<KafkaCommittable> prepared = super.prepareCommit();
        uncommitted.prepared(prepared.stream().map(KafkaCommittable::getTransactionalId).toList());
        return prepared;
    }

    @Override
    public void close() {
        uncommitted.close();
        super.close();
    }
}
