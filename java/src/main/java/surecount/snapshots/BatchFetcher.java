package surecount.snapshots;

import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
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
     * stay compressed.
     */
    public Iterable<? extends RecordBatch> fetch(Node leader, TopicPartition partition, long offset, int bytes)
            throws IOException {
        if (leader == null || !NetworkClientUtils.awaitReady(client, leader, Time.SYSTEM, TIMEOUT_MS)) {
            throw new IOException("the leader of " + partition + " does not answer");
        }
        var wanted = new FetchRequest.PartitionData(Uuid.ZERO_UUID, offset, -1, bytes, Optional.empty());
        var builder = FetchRequest.Builder.forConsumer(VERSION, 0, 0, Map.of(partition, wanted));
        ClientRequest request = client.newClientRequest(leader.idString(), builder, System.currentTimeMillis(), true);
        var response = (FetchResponse) NetworkClientUtils.sendAndReceive(client, request, Time.SYSTEM).responseBody();
        var answer = response.responseData(Map.of(), VERSION).get(partition);
        // A broker answers a client that is over its quota without partitions. The next request waits.
        if (answer == null && response.throttleTimeMs() > 0) {
            return fetch(leader, partition, offset, bytes);
        }
        Errors error = answer == null ? response.error() : Errors.forCode(answer.errorCode());
        if (answer == null || error != Errors.NONE) {
            throw new IOException(partition + " cannot be read at offset " + offset + ": " + error);
        }
        return FetchResponse.recordsOrFail(answer).batches();
    }

    @Override
    public void close() {
        client.close();
        metrics.close();
    }
}
