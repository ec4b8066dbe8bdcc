package surecount.batches;

import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import surecount.json.JsonWriter;
import surecount.records.RecordBatchLayout;

/**
 * Puts the elements of a user's stream into record batches ({@link RecordBatchLayout}), as {@code
 * RecordBatchingInterceptor} does with Kafka records. Strings and bytes are values as they are. Rows, tuples and maps
 * become JSON objects.
 */
public final class StreamRecords<T> extends Gatherer<T> {

    private static final long serialVersionUID = 1L;

    private final TypeInformation<T> type;
    private final HashMap<String, String> properties;

    private transient RecordBatchEncoder encoder;
    private transient JsonWriter json;

    /** {@code properties} are those of the interceptor. */
    public StreamRecords(TypeInformation<T> type, Map<String, String> properties) {
        super(Integer.parseInt(properties.get(EncoderSettings.RECORDS_CONFIG)));
        this.type = type;
        this.properties = new HashMap<>(properties);
    }

    /** Returns whether elements of a type can be records. */
    public static boolean takes(TypeInformation<?> type) {
        Class<?> kind = type.getTypeClass();
        return kind == String.class || kind == byte[].class || JsonWriter.isObject(kind);
    }

    @Override
    public void open() throws Exception {
        super.open();
        encoder = EncoderSettings.encoder(properties);
        json = new JsonWriter();
    }

    @Override
    byte[] valueOf(T element) {
        if (element instanceof String text) {
            return text.getBytes(StandardCharsets.UTF_8);
        }
        return element instanceof byte[] bytes ? bytes.clone() : json.bytes(element, type);
    }

    @Override
    byte[] encode(List<ConsumerRecord<byte[], byte[]>> group) {
        return encoder.encode(group, false).value();
    }
}
