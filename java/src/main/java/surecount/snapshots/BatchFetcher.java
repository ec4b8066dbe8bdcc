package surecount.snapshots;

import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.ApiVersions;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.ClientRequest;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.ClientUtils;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.DefaultHostResolver;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.ManualMetadataUpdater;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.NetworkClient;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.NetworkClientUtils;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Node;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Uuid;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.message.FetchResponseData;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.metrics.Metrics;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.protocol.Errors;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.requests.FetchRequest;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.requests.FetchResponse;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.utils.LogContext;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.utils.Time;

/** Fetches batches as brokers store them. A consumer shows neither their producers nor transaction markers. */
public final class BatchFetcher implements AutoCloseable {

    private static final String NAME = "surecount-markers";
    private static final int TIMEOUT_MS = 30_000;

    /**
     * How long a broker may read from tiered storage. From Kafka 3.8 on, its own {@code remote.fetch.max.wait.ms} counts
     * instead. A fetch from its disk never waits, as it asks for no least number of bytes.
     */
    private static final int REMOTE_WAIT_MS = 15_000;

    private static final int PAUSE_MS = 100;

    /** The last version of the request that takes the names of topics. */
    private static final short VERSION = 12;

    private final Metrics metrics = new Metrics();
    private final NetworkClient client;

    public BatchFetcher(Properties properties) {
        client = ClientUtils.createNetworkClient(
                new AdminClientConfig(properties),
                NAME,
                metrics,
                NAME,
                new LogContext(),
                new ApiVersions(),
                Time.SYSTEM,
                1,
                TIMEOUT_MS,
                new ManualMetadataUpdater(),
                new DefaultHostResolver());
    }

    /**
     * Returns the batch with this offset and those that follow within {@code bytes}, also aborted ones. Their records
     * stay compressed. There are none only at the partition's end. Throws IOException if Kafka does not send them.
     */
    public Iterable<? extends RecordBatch> fetch(Node leader, TopicPartition partition, long offset, int bytes)
            throws IOException {
        long deadlineNs = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(TIMEOUT_MS);
        while (true) {
            FetchResponseData.PartitionData answer = ask(leader, partition, offset, bytes);
            var batches = FetchResponse.recordsOrFail(answer).batches();
            if (batches.iterator().hasNext() || offset >= answer.highWatermark()) {
                return batches;
            }
            // If a read from tiered storage takes too long, the broker answers with no records and no error.
            if (System.nanoTime() - deadlineNs > 0) {
                throw new IOException("Kafka has records in " + partition + " from offset " + offset + " on, but has sent"
                        + " none of them for " + TIMEOUT_MS / 1_000 + " s; if they are in tiered storage, check the"
                        + " brokers' remote store and their remote.fetch.max.wait.ms");
            }
            pause();
        }
    }

    private static void pause() throws IOException {
        try {
            Thread.sleep(PAUSE_MS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IOException("interrupted while fetching records", e);
        }
    }

    private FetchResponseData.PartitionData ask(Node leader, TopicPartition partition, long offset, int bytes)
            throws IOException {
        if (leader == null || !NetworkClientUtils.awaitReady(client, leader, Time.SYSTEM, TIMEOUT_MS)) {
            throw new IOException("the leader of " + partition + " does not answer");
        }
        var wanted = new FetchRequest.PartitionData(Uuid.ZERO_UUID, offset, -1, bytes, Optional.empty());
        var builder = FetchRequest.Builder.forConsumer(VERSION, REMOTE_WAIT_MS, 0, Map.of(partition, wanted));
        ClientRequest request = client.newClientRequest(leader.idString(), builder, System.currentTimeMillis(), true);
        var response = (FetchResponse) NetworkClientUtils.sendAndReceive(client, request, Time.SYSTEM).responseBody();
        var answer = response.responseData(Map.of(), VERSION).get(partition);
        // A broker answers a client that is over its quota without partitions. The next request waits.
        if (answer == null && response.throttleTimeMs() > 0) {
            return ask(leader, partition, offset, bytes);
        }
        Errors error = answer == null ? response.error() : Errors.forCode(answer.errorCode());
        if (answer == null || error != Errors.NONE) {
            throw new IOException(partition + " cannot be read at offset " + offset + ": " + error);
        }
        return answer;
    }

    @Override
    public void close() {
        client.close();
        metrics.close();
    }
}
