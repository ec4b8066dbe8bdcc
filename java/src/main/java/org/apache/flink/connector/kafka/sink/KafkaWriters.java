package org.apache.flink.connector.kafka.sink;

import java.util.Collection;
import java.util.function.Consumer;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.AdminClient;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.producer.Callback;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.producer.RecordMetadata;
import surecount.base.Internals;
import surecount.sink.ReservedIds;

/**
 * The writer of an exactly-once Kafka sink, with {@link ReservedIds} and a borrowed admin client.
 *
 * <p>The connector's writer lists open transactions at its start. A client of its own would keep a thread and
 * connections for each sink and subtask.
 *
 * <p>This class is surecount's. It is in the connector's package, because only there it gets a writer before its start.
 */
public final class KafkaWriters<T> {

    private final ExactlyOnceKafkaWriter<T> writer;
    private final String prefix;

    /** Creates the writer. It does not reach Kafka before {@link #initialize}. */
    public KafkaWriters(KafkaSink<T> sink, WriterInitContext context, Collection<KafkaWriterState> state) {
        TransactionNamingStrategy naming = Internals.get(sink, "transactionNamingStrategy");
        prefix = Internals.get(sink, "transactionalIdPrefix");
        writer = new ExactlyOnceKafkaWriter<T>(
                DeliveryGuarantee.EXACTLY_ONCE,
                sink.getKafkaProducerConfig(),
                prefix,
                context,
                Internals.get(sink, "recordSerializer"),
                context.asSerializationSchemaInitializationContext(),
                naming.getAbortImpl(),
                naming.getImpl(),
                state);
    }

    public StatefulSinkWriter<T, KafkaWriterState> stateful() {
        return writer;
    }

    public CommittingSinkWriter<T, KafkaCommittable> committing() {
        return writer;
    }

    /** Returns the subtask numbers in the transactional ids that the writer owns. It writes with the first. */
    public int[] ownedSubtasks() {
        return Internals.get(writer, "ownedSubtaskIds");
    }

    /** Returns how many such numbers all writers own together. */
    public int totalSubtasks() {
        return Internals.get(writer, "totalNumberOfOwnedSubtasks");
    }

    /** Aborts lingering transactions, and begins one. {@code acknowledged} gets each record that a broker has stored. */
    public void initialize(AdminClient admin, Consumer<RecordMetadata> acknowledged) {
        long restoredCheckpoint = Internals.get(writer, "restoredCheckpointId");
        var ids = new ReservedIds(prefix, ownedSubtasks()[0], restoredCheckpoint, Internals.get(writer, "producerPool"));
        Callback ofConnector = writer.deliveryCallback;
        Callback callback = (record, error) -> {
            if (error == null) {
                acknowledged.accept(record);
            }
            ofConnector.onCompletion(record, error);
        };
        Internals.set(writer, "namingContext", ids);
        Internals.set(writer, "adminClient", admin);
        Internals.set(writer, "deliveryCallback", callback);
        try {
            writer.initialize();
        } finally {
            // The writer would close the client at its end, while other sinks still use it.
            Internals.set(writer, "adminClient", null);
        }
    }

    /** Adds a finished record to the open transaction. An error shows at the next flush. */
    public void send(ProducerRecord<byte[], byte[]> record) {
        writer.currentProducer.send(record, writer.deliveryCallback);
    }

    /** Returns the producer id of the open transaction. */
    public long producerId() {
        return writer.currentProducer.getProducerId();
    }
}
