package surecount.batches;

import java.util.Map;
import surecount.json.CloudEventScanner;
import surecount.json.JsonScanner;
import surecount.json.RecordScanner;

/** The properties that say how records become record batches, for Kafka's consumers and for a user's own streams. */
public final class EncoderSettings {

    /** The maximum number of records in a record batch. */
    public static final String RECORDS_CONFIG = "surecount.record.batch.records";

    /** The paths that the pipeline reads in JSON values, for {@code UsedPaths.parse}. Without it, nothing is scanned. */
    public static final String PATHS_CONFIG = "surecount.record.batch.paths";

    /** "true" if a byte order mark may come before the JSON. */
    public static final String LENIENT_CONFIG = "surecount.record.batch.lenient";

    /** The number of bytes before the JSON, which hold the id of a schema. Python checks them. */
    public static final String PREFIX_CONFIG = "surecount.record.batch.prefix";

    /** "true" if records are CloudEvents. {@link CloudEventScanner} has further properties. */
    public static final String CLOUDEVENTS_CONFIG = "surecount.record.batch.cloudevents";

    /** "true" if Python gets values besides their tokens. */
    public static final String VALUES_CONFIG = "surecount.record.batch.values";

    /** The maximum size of a value for Python, in bytes. Of a larger value, Python gets only the size. */
    public static final String MOST_CONFIG = "surecount.record.batch.most";

    private EncoderSettings() {}

    /** Returns the encoder for these properties. */
    public static RecordBatchEncoder encoder(Map<String, ?> configs) {
        boolean sendsValues = "true".equals(configs.get(VALUES_CONFIG));
        return new RecordBatchEncoder(scanner(configs), sendsValues, limit(configs, MOST_CONFIG));
    }

    private static RecordScanner scanner(Map<String, ?> configs) {
        if (!(configs.get(PATHS_CONFIG) instanceof String paths)) {
            return null;
        }
        boolean isLenient = "true".equals(configs.get(LENIENT_CONFIG));
        if ("true".equals(configs.get(CLOUDEVENTS_CONFIG))) {
            return new CloudEventScanner(paths, isLenient, configs);
        }
        int prefixBytes = configs.get(PREFIX_CONFIG) instanceof String bytes ? Integer.parseInt(bytes) : 0;
        return new JsonScanner(paths, isLenient, prefixBytes);
    }

    /** Returns a size in bytes. Without the property, there is no limit. */
    public static int limit(Map<String, ?> configs, String name) {
        return configs.get(name) instanceof String bytes ? Integer.parseInt(bytes) : Integer.MAX_VALUE;
    }
}
