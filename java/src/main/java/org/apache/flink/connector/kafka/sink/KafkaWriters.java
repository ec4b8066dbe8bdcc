package org.apache.flink.connector.kafka.sink;

import java.util.Collection;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.AdminClient;
import surecount.Internals;
import surecount.ReservedIds;

/**
 * Creates the writer of a Kafka sink with {@link ReservedIds}, and lends it an admin client.
 *
 * <p>The connector's writer lists open transactions at its start, and never closes its own client. Each restart would
 * leave a thread and connections behind, and the thread would keep the job's classes in the TaskManager forever.
 *
 * <p>This class is surecount's. It is in the connector's package, because only there it gets a writer whose start fails.
 */
public final class KafkaWriters {

    private KafkaWriters() {}

    /** Replaces the sink's {@code restoreWriter}. */
    public static <T> StatefulSinkWriter<T, KafkaWriterState> restore(
            KafkaSink<T> sink, WriterInitContext context, Collection<KafkaWriterState> state, AdminClient admin) {
        DeliveryGuarantee guarantee = Internals.get(sink, "deliveryGuarantee");
        if (guarantee != DeliveryGuarantee.EXACTLY_ONCE) {
            return sink.restoreWriter(context, state);
        }
        TransactionNamingStrategy naming = Internals.get(sink, "transactionNamingStrategy");
        ExactlyOnceKafkaWriter<T> writer = new ExactlyOnceKafkaWriter<T>(
                guarantee,
                sink.getKafkaProducerConfig(),
                Internals.get(sink, "transactionalIdPrefix"),
                context,
                Internals.get(sink, "recordSerializer"),
                context.asSerializationSchemaInitializationContext(),
                naming.getAbortImpl(),
                naming.getImpl(),
                state);
        ReservedIds ids = new ReservedIds(
                Internals.get(sink, "transactionalIdPrefix"),
                Internals.<int[]>get(writer, "ownedSubtaskIds")[0],
                Internals.<Long>get(writer, "restoredCheckpointId"),
                Internals.get(writer, "producerPool"));
        Internals.set(writer, "namingContext", ids);
        Internals.set(writer, "adminClient", admin);
        writer.initialize();
        return writer;
    }
}
