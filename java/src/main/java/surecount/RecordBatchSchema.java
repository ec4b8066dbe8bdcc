package surecount;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.typeinfo.PrimitiveArrayTypeInfo;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.util.Collector;

/** Passes record batches on, and writes the index of the topic into each. */
public final class RecordBatchSchema implements KafkaRecordDeserializationSchema<byte[]> {

    private static final long serialVersionUID = 1L;

    private final ArrayList<String> topics;

    /** The index of a topic is its position in {@code topics}. */
    public RecordBatchSchema(List<String> topics) {
        this.topics = new ArrayList<>(topics);
    }

    @Override
    public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<byte[]> out) throws IOException {
        ReadAhead.taken(record);
        byte[] recordBatch = record.value();
        String fault = RecordBatchLayout.fault(recordBatch);
        if (fault != null) {
            throw new IOException(fault + " (" + record.topic() + " partition " + record.partition() + " offset "
                    + record.offset() + ": " + beginning(recordBatch) + ")");
        }
        RecordBatchLayout.view(recordBatch).putInt(RecordBatchLayout.TOPIC_AT, number(topics, record.topic()));
        out.collect(recordBatch);
    }

    /** Returns the index of a topic. Throws for a topic that the job does not read, which a snapshot may contain. */
    static int number(List<String> topics, String topic) {
        int number = topics.indexOf(topic);
        if (number < 0) {
            throw new IllegalStateException(
                    "the source reads topic " + topic + ", but the job's topics are " + String.join(", ", topics));
        }
        return number;
    }

    /** Returns the record batch that announces a partition. */
    byte[] announcement(String topic, int partition) {
        return RecordBatchLayout.announcement(number(topics, topic), partition);
    }

    private static String beginning(byte[] bytes) {
        if (bytes == null) {
            return "null";
        }
        StringBuilder found = new StringBuilder(bytes.length + " bytes");
        for (int i = 0; i < Math.min(bytes.length, RecordBatchLayout.TOPIC_AT); i++) {
            found.append(String.format(" %02x", bytes[i]));
        }
        return found.toString();
    }

    @Override
    public TypeInformation<byte[]> getProducedType() {
        return PrimitiveArrayTypeInfo.BYTE_PRIMITIVE_ARRAY_TYPE_INFO;
    }
}
