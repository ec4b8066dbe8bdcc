package surecount.source;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.typeinfo.PrimitiveArrayTypeInfo;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.util.Collector;
import surecount.records.FoundTopics;
import surecount.records.RecordBatchLayout;

/** Passes record batches on, and writes the index of the topic into each. */
public final class RecordBatchSchema implements KafkaRecordDeserializationSchema<byte[]> {

    private static final long serialVersionUID = 1L;

    private final ArrayList<String> topics;
    private final boolean findsTopics;

    /** The index of a topic is its position in {@code topics}. */
    public RecordBatchSchema(List<String> topics) {
        this(topics, false);
    }

    /** If the source {@code findsTopics} by a pattern, all others get their number from {@link FoundTopics}. */
    public RecordBatchSchema(List<String> topics, boolean findsTopics) {
        this.topics = new ArrayList<>(topics);
        this.findsTopics = findsTopics;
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
        RecordBatchLayout.view(recordBatch).putInt(RecordBatchLayout.TOPIC_AT, number(record.topic()));
        out.collect(recordBatch);
    }

    private int number(String topic) {
        return findsTopics && !topics.contains(topic) ? FoundTopics.number(topic) : number(topics, topic);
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
    public byte[] announcement(String topic, int partition) {
        return RecordBatchLayout.announcement(number(topic), partition);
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
