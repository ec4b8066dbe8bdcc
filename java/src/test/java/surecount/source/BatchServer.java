package surecount.source;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.TimestampType;
import surecount.batches.Batcher;
import surecount.batches.EncoderSettings;
import surecount.batches.RecordBatchEncoder;

/**
 * Scans and encodes records from standard input as a job's source does, for tests and benchmarks in Python. {@code
 * tests/support/scanner.py} is its client, and describes requests and answers.
 */
public final class BatchServer {

    private static final int RECORDS = 251;

    private BatchServer() {}

    public static void main(String[] arguments) throws IOException {
        DataInputStream in = new DataInputStream(new BufferedInputStream(System.in, 1 << 16));
        DataOutputStream out = new DataOutputStream(new BufferedOutputStream(System.out, 1 << 16));
        ThreadMXBean threads = ManagementFactory.getThreadMXBean();
        while (in.read() >= 0) {
            Map<String, String> properties = new HashMap<>();
            for (int left = in.readInt(); left > 0; left--) {
                properties.put(text(in), text(in));
            }
            int rounds = in.readInt();
            List<ConsumerRecord<byte[], byte[]>> records = records(in);
            RecordBatchEncoder encoder = EncoderSettings.encoder(properties);
            byte[] batch = {};
            long fastest = Long.MAX_VALUE;
            for (int round = 0; round < rounds; round++) {
                long began = threads.getCurrentThreadCpuTime();
                batch = batch(encoder, records);
                fastest = Math.min(fastest, threads.getCurrentThreadCpuTime() - began);
            }
            out.writeLong(fastest);
            out.writeInt(batch.length);
            out.write(batch);
            out.flush();
        }
    }

    private static byte[] batch(RecordBatchEncoder encoder, List<ConsumerRecord<byte[], byte[]>> records) {
        List<byte[]> recordBatches = new ArrayList<>();
        for (int first = 0; first < records.size(); first += RECORDS) {
            int last = Math.min(first + RECORDS, records.size());
            recordBatches.add(encoder.encode(records.subList(first, last), true).value());
        }
        return Batcher.batch(recordBatches, 0);
    }

    private static List<ConsumerRecord<byte[], byte[]>> records(DataInputStream in) throws IOException {
        List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
        for (int left = in.readInt(); left > 0; left--) {
            long ms = in.readLong();
            byte[] key = bytes(in);
            byte[] value = bytes(in);
            RecordHeaders headers = new RecordHeaders();
            for (int count = in.readInt(); count > 0; count--) {
                headers.add(text(in), bytes(in));
            }
            records.add(new ConsumerRecord<>(
                    "in", 0, records.size(), ms, TimestampType.CREATE_TIME, -1, -1, key, value, headers, Optional.empty()));
        }
        return records;
    }

    private static byte[] bytes(DataInputStream in) throws IOException {
        int length = in.readInt();
        return length < 0 ? null : in.readNBytes(length);
    }

    private static String text(DataInputStream in) throws IOException {
        return new String(bytes(in), StandardCharsets.UTF_8);
    }
}
