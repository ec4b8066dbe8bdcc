package surecount;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetResetStrategy;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.types.Row;
import surecount.outputs.Written;
import surecount.source.AnnouncingSource;
import surecount.source.RecordBatchSchema;

/** What the job of a recount needs besides the operators of the other jobs. It takes no checkpoints. */
public final class Recounts {

    private Recounts() {}

    /**
     * Creates a source of record batches that reads only {@code ranges}, each {@code TOPIC:PARTITION:BEGIN:END}. It
     * fails if Kafka has deleted records that it has to read.
     */
    @SuppressWarnings("deprecation")
    public static AnnouncingSource<byte[]> source(
            Map<String, String> properties, List<String> topics, List<String> ranges) {
        Map<TopicPartition, Long> begins = new HashMap<>();
        Map<TopicPartition, Long> ends = new HashMap<>();
        for (String range : ranges) {
            String[] parts = range.split(":");
            TopicPartition partition = new TopicPartition(parts[0], Integer.parseInt(parts[1]));
            begins.put(partition, Long.valueOf(parts[2]));
            ends.put(partition, Long.valueOf(parts[3]));
        }
        var schema = new RecordBatchSchema(topics);
        KafkaSource<byte[]> source = KafkaSource.<byte[]>builder()
                .setProperties(Connectors.ofSource(properties))
                .setPartitions(new HashSet<>(begins.keySet()))
                .setStartingOffsets(OffsetsInitializer.offsets(begins, OffsetResetStrategy.NONE))
                .setBounded(OffsetsInitializer.offsets(ends, OffsetResetStrategy.NONE))
                .setDeserializer(schema)
                .build();
        return new AnnouncingSource<>(source, schema::announcement, Map.of(), properties);
    }

    /** Creates a sink without transactions. The job finishes only when Kafka has acknowledged all records. */
    public static Sink<byte[][]> sink(Map<String, String> properties, String topic) {
        return KafkaSink.<byte[][]>builder()
                .setKafkaProducerConfig(Connectors.of(properties))
                .setDeliveryGuarantee(DeliveryGuarantee.AT_LEAST_ONCE)
                .setRecordSerializer(new Written(topic, 0))
                .build();
    }

    /**
     * Follows a {@code Decoded} without watermarks, which calls itself idle. The next operator would then take the end
     * of one of its inputs for the end of all.
     */
    public static final class NeverIdle extends AbstractStreamOperator<Row>
            implements OneInputStreamOperator<Row, Row> {

        private static final long serialVersionUID = 1L;

        @Override
        public void processElement(StreamRecord<Row> element) {
            output.collect(element);
        }

        @Override
        public void processWatermarkStatus(WatermarkStatus status) {}
    }
}
