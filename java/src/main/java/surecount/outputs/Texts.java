package surecount.outputs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.flink.api.common.functions.MapFunction;
import surecount.json.JsonWriter;

/** Turns {@link Outgoing} records into JSON texts, for a user's own operators and sinks. */
public final class Texts {

    private Texts() {}

    /** Returns the value of a result or correction. */
    public static final class OfResults implements MapFunction<byte[][], String> {

        private static final long serialVersionUID = 1L;

        @Override
        public String map(byte[][] record) {
            return new String(record[Outgoing.VALUE], UTF_8);
        }
    }

    /** Returns a reject as an object: reason, detail, its origin if it is from Kafka, and its value. */
    public static final class OfRejects implements MapFunction<byte[][], String> {

        private static final long serialVersionUID = 1L;

        private final boolean hasOrigin;

        public OfRejects(boolean hasOrigin) {
            this.hasOrigin = hasOrigin;
        }

        @Override
        public String map(byte[][] record) {
            Map<String, String> headers = new HashMap<>();
            for (int at = Outgoing.HEADERS; at < record.length; at += 2) {
                if (record[at + 1] != null) {
                    headers.put(new String(record[at], UTF_8), new String(record[at + 1], UTF_8));
                }
            }
            Map<String, Object> reject = new LinkedHashMap<>();
            reject.put("reason", headers.get("surecount.reason"));
            reject.put("detail", headers.get("surecount.detail"));
            if (hasOrigin) {
                reject.put("topic", headers.get("surecount.topic"));
                reject.put("partition", Long.valueOf(headers.get("surecount.partition")));
                reject.put("offset", Long.valueOf(headers.get("surecount.offset")));
            }
            byte[] value = record[Outgoing.VALUE];
            try {
                reject.put("value", value == null ? null : UTF_8.newDecoder().decode(ByteBuffer.wrap(value)).toString());
            } catch (CharacterCodingException e) {
                reject.put("value_base64", value);
            }
            return new String(new JsonWriter().bytes(reject, null), UTF_8);
        }
    }
}
