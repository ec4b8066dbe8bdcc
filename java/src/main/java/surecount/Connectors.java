package surecount;

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetResetStrategy;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import surecount.base.Internals;
import surecount.outputs.Written;
import surecount.sink.RecoveringSink;
import surecount.source.AnnouncingSource;
import surecount.source.MatchingTopics;
import surecount.source.RecordBatchSchema;
import surecount.source.RelaySchema;

/**
 * Creates sources and sinks in one call each, for Python.
 *
 * <p>No source resets its offsets. If Kafka has deleted records that it has to read, it fails.
 */
public final class Connectors {

    private Connectors() {}

    /**
     * Creates a source of record batches. Without state it starts at the first offsets of the topics, or with {@code
     * fromGroup} at the committed offsets of its group. Then a partition without committed offset is an error. A {@code
     * bounded} source stops at the end that the topics have when it starts.
     */
    public static AnnouncingSource<byte[]> source(
            Map<String, String> properties,
            List<String> topics,
            Map<String, String> moved,
            boolean bounded,
            boolean fromGroup) {
        var schema = new RecordBatchSchema(topics, properties.containsKey(MatchingTopics.PATTERN_CONFIG));
        return new AnnouncingSource<>(
                kafka(properties, topics, schema, bounded, fromGroup),
                schema::announcement,
                moved,
                properties);
    }

    /** Creates a source of the records that a relay copies. */
    public static AnnouncingSource<byte[][]> relaySource(
            Map<String, String> properties,
            List<String> topics,
            Map<String, String> moved,
            boolean bounded,
            boolean fromGroup) {
        return new AnnouncingSource<>(
                kafka(properties, topics, new RelaySchema(), bounded, fromGroup),
                null,
                moved,
                properties);
    }

    private static <T> KafkaSource<T> kafka(
            Map<String, String> properties,
            List<String> topics,
            KafkaRecordDeserializationSchema<T> schema,
            boolean bounded,
            boolean fromGroup) {
        var builder = KafkaSource.<T>builder()
                .setProperties(ofSource(properties))
                .setStartingOffsets(fromGroup ? OffsetsInitializer.committedOffsets() : new Beginnings())
                .setDeserializer(schema);
        String pattern = properties.get(MatchingTopics.PATTERN_CONFIG);
        if (pattern == null) {
            builder.setTopics(topics);
        } else {
            builder.setKafkaSubscriber(new MatchingTopics(topics, pattern));
        }
        return (bounded ? builder.setBounded(OffsetsInitializer.latest()) : builder).build();
    }

    /**
     * Creates a sink for a topic. {@code guarantee} is a Flink {@link DeliveryGuarantee}, {@code maxBytes} as in {@link
     * Written}.
     */
    public static Sink<byte[][]> sink(
            Map<String, String> properties,
            String topic,
            String transactionalIdPrefix,
            String guarantee,
            int maxBytes) {
        Internals.requireForKafka("sink", properties);
        KafkaSink<byte[][]> sink = KafkaSink.<byte[][]>builder()
                .setKafkaProducerConfig(of(properties))
                .setDeliveryGuarantee(DeliveryGuarantee.valueOf(guarantee))
                .setTransactionNamingStrategy(TransactionNamingStrategy.POOLING)
                .setTransactionalIdPrefix(transactionalIdPrefix)
                .setRecordSerializer(new Written(topic, maxBytes).toPartition(properties.get("surecount.partition")))
                .build();
        boolean hasTransactions = DeliveryGuarantee.valueOf(guarantee) == DeliveryGuarantee.EXACTLY_ONCE;
        return hasTransactions ? new RecoveringSink(sink, of(properties)) : sink;
    }

    static Properties of(Map<String, String> properties) {
        Properties of = new Properties();
        of.putAll(properties);
        return of;
    }

    /** A source never skips deleted records by itself. The connector would follow a user's {@code auto.offset.reset}. */
    static Properties ofSource(Map<String, String> properties) {
        Properties of = of(properties);
        of.remove("auto.offset.reset");
        return of;
    }

    /**
     * Starts at the first offset of each partition, as a number, so that snapshots contain it. With {@code
     * OffsetsInitializer.earliest()}, consumers would also reset to the earliest offset when records have been deleted.
     */
    static final class Beginnings implements OffsetsInitializer {

        private static final long serialVersionUID = 1L;

        @Override
        public Map<TopicPartition, Long> getPartitionOffsets(
                Collection<TopicPartition> partitions, PartitionOffsetsRetriever retriever) {
            return retriever.beginningOffsets(partitions);
        }

        @Override
        @SuppressWarnings("deprecation")
        public OffsetResetStrategy getAutoOffsetResetStrategy() {
            return OffsetResetStrategy.NONE;
        }
    }
}
