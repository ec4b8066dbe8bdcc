package surecount.outputs;

import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import org.apache.flink.connector.kafka.lineage.DefaultKafkaDatasetFacet;
import org.apache.flink.connector.kafka.lineage.DefaultKafkaDatasetIdentifier;
import org.apache.flink.connector.kafka.lineage.KafkaDatasetFacet;
import org.apache.flink.connector.kafka.lineage.KafkaDatasetFacetProvider;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.producer.ProducerRecord;
import surecount.records.RecordBatchLayout;
import surecount.records.ReservedHeaders;

/**
 * Converts {@link Outgoing} records to Kafka's, for one topic.
 *
 * <p>If there is a limit, a larger record is written without its value. Headers then contain the value's size, digest
 * and beginning. If the record is still too large, its largest headers or its key are left out, and a header names
 * them. So every record can be written.
 */
public final class Written implements KafkaRecordSerializationSchema<byte[][]>, KafkaDatasetFacetProvider {

    private static final long serialVersionUID = 1L;

    static final String SIZE = "surecount.size";
    static final String SHA256 = "surecount.sha256";
    static final String HEAD = "surecount.head";
    static final String OMITTED = "surecount.omitted";

    /** The maximum number of bytes of a value's beginning, and of the names of omitted parts. */
    static final int HEAD_BYTES = 1000;

    /** Upper bounds for the bytes that Kafka adds to a record, and to each header: lengths of up to 5 bytes each. */
    private static final int RECORD_BYTES = 100;

    private static final int HEADER_BYTES = 10;

    private final String topic;
    private final int maxBytes;
    private Integer partition;

    /** {@code maxBytes} limits the size of a record. 0 means no limit. */
    public Written(String topic, int maxBytes) {
        this.topic = topic;
        this.maxBytes = maxBytes;
    }

    public String topic() {
        return topic;
    }

    /** Writes all records to the partition with this number, unless that is null. Returns this. */
    public Written toPartition(String number) {
        partition = number == null ? null : Integer.valueOf(number);
        return this;
    }

    @Override
    public ProducerRecord<byte[], byte[]> serialize(byte[][] outgoing, KafkaSinkContext context, Long timestamp) {
        byte[][] parts = maxBytes > 0 && size(outgoing) > maxBytes ? withoutValue(outgoing) : outgoing;
        ProducerRecord<byte[], byte[]> record = new ProducerRecord<>(
                topic, partition, timestamp(parts[Outgoing.TIMESTAMP]), parts[Outgoing.KEY], parts[Outgoing.VALUE]);
        for (int i = Outgoing.HEADERS; i < parts.length; i += 2) {
            record.headers().add(new String(parts[i], StandardCharsets.UTF_8), parts[i + 1]);
        }
        return record;
    }

    /** Replaces negative timestamps by 0, since Kafka's producer refuses them. */
    private static Long timestamp(byte[] bytes) {
        return bytes == null ? null : Math.max(0, RecordBatchLayout.view(bytes).getLong());
    }

    private static long size(byte[][] parts) {
        long size = RECORD_BYTES;
        for (int i = Outgoing.KEY; i < parts.length; i++) {
            size += length(parts[i]);
        }
        return size + (long) HEADER_BYTES * ((parts.length - Outgoing.HEADERS) / 2);
    }

    private static int length(byte[] bytes) {
        return bytes == null ? 0 : bytes.length;
    }

    private byte[][] withoutValue(byte[][] outgoing) {
        byte[] value = outgoing[Outgoing.VALUE];
        List<byte[]> parts = new ArrayList<>(Arrays.asList(outgoing));
        parts.set(Outgoing.VALUE, null);
        if (value != null) {
            add(parts, SIZE, ascii(Integer.toString(value.length)));
            add(parts, SHA256, ascii(HexFormat.of().formatHex(sha256(value))));
            add(parts, HEAD, Arrays.copyOf(value, Math.min(value.length, HEAD_BYTES)));
        }
        byte[][] found = parts.toArray(new byte[0][]);
        return size(found) > maxBytes ? withoutLargestParts(found, outgoing.length) : found;
    }

    /** Leaves out the largest of the key and the headers before {@code end}. Later headers describe the value. */
    private byte[][] withoutLargestParts(byte[][] parts, int end) {
        List<Integer> largest = new ArrayList<>();
        // The audit compares smaller keys, and they fit without the headers.
        if (length(parts[Outgoing.KEY]) > maxBytes / 2) {
            largest.add(Outgoing.KEY);
        }
        for (int i = Outgoing.HEADERS; i < end; i += 2) {
            // Keep surecount's own headers, which contain the origin and the reason.
            if (!new String(parts[i], StandardCharsets.UTF_8).startsWith(ReservedHeaders.RESERVED)) {
                largest.add(i);
            }
        }
        largest.sort(Comparator.comparingInt((Integer part) -> bytes(parts, part)).reversed());
        boolean[] isOmitted = new boolean[parts.length];
        List<String> names = new ArrayList<>();
        long size = size(parts) + HEADER_BYTES + OMITTED.length() + HEAD_BYTES;
        for (int part : largest) {
            if (size <= maxBytes) {
                break;
            }
            size -= bytes(parts, part);
            isOmitted[part] = true;
            names.add(part == Outgoing.KEY ? "key" : "header " + new String(parts[part], StandardCharsets.UTF_8));
        }
        List<byte[]> left = new ArrayList<>();
        left.add(parts[Outgoing.TIMESTAMP]);
        left.add(isOmitted[Outgoing.KEY] ? null : parts[Outgoing.KEY]);
        left.add(parts[Outgoing.VALUE]);
        for (int i = Outgoing.HEADERS; i < parts.length; i += 2) {
            if (!isOmitted[i]) {
                left.add(parts[i]);
                left.add(parts[i + 1]);
            }
        }
        add(left, OMITTED, joined(names));
        return left.toArray(new byte[0][]);
    }

    /** Returns how many bytes are saved by leaving out the key or a header. */
    private static int bytes(byte[][] parts, int part) {
        return part == Outgoing.KEY
                ? length(parts[part])
                : HEADER_BYTES + length(parts[part]) + length(parts[part + 1]);
    }

    /** Joins as many names as fit. */
    private static byte[] joined(List<String> names) {
        StringBuilder joined = new StringBuilder();
        for (int i = 0; i < names.size(); i++) {
            String next = (i == 0 ? "" : ", ") + names.get(i);
            // A char takes at most three bytes of UTF-8, a surrogate pair four.
            if (3 * (joined.length() + next.length()) > HEAD_BYTES - 30) {
                joined.append(i == 0 ? "" : ", ").append(names.size() - i).append(" more");
                break;
            }
            joined.append(next);
        }
        return joined.toString().getBytes(StandardCharsets.UTF_8);
    }

    private static void add(List<byte[]> parts, String name, byte[] value) {
        parts.add(ascii(name));
        parts.add(value);
    }

    private static byte[] ascii(String text) {
        return text.getBytes(StandardCharsets.US_ASCII);
    }

    private static byte[] sha256(byte[] value) {
        try {
            return MessageDigest.getInstance("SHA-256").digest(value);
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Returns the topic, for which Flink lists open transactions when the sink starts. */
    @Override
    public Optional<KafkaDatasetFacet> getKafkaDatasetFacet() {
        return Optional.of(new DefaultKafkaDatasetFacet(
                DefaultKafkaDatasetIdentifier.ofTopics(List.of(topic)), new Properties()));
    }
}
