package surecount.sink;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.AdminClient;
import surecount.snapshots.Start;

/** A share in the one admin client that the sinks of a job have in a JVM. The last share closes it. */
final class SharedAdmin implements AutoCloseable {

    /** The properties in which the sinks of a pipeline differ. An admin client reads none of them. */
    private static final List<String> OF_ONE_SINK = List.of(
            "max.request.size",
            "batch.size",
            "surecount.partition",
            Start.ID_CONFIG,
            Settlement.REWRITES_CONFIG,
            Takeover.CONTINUES_CONFIG,
            Takeover.SHARED_CONFIG);

    private static final Map<Object, Client> CLIENTS = new HashMap<>();

    private static final class Client {
        AdminClient admin;
        int shares;
    }

    private final Map<String, Object> properties = new HashMap<>();
    private final Object key;
    private Client client;

    /** Jobs share no client: its thread keeps the class loader of the job that created it. */
    SharedAdmin(Object jobId, Properties ofProducers) {
        ofProducers.forEach((name, value) -> properties.put((String) name, value));
        properties.keySet().removeAll(OF_ONE_SINK);
        key = List.of(jobId, properties);
    }

    /** Returns the client, which is created when it is first needed. */
    AdminClient get() {
        synchronized (CLIENTS) {
            if (client == null) {
                client = CLIENTS.computeIfAbsent(key, unused -> create());
                client.shares++;
            }
            return client.admin;
        }
    }

    private Client create() {
        Client created = new Client();
        created.admin = AdminClient.create(properties);
        return created;
    }

    @Override
    public void close() {
        Client released = client;
        client = null;
        synchronized (CLIENTS) {
            if (released == null || --released.shares > 0) {
                return;
            }
            CLIENTS.remove(key);
        }
        released.admin.close(Duration.ZERO);
    }
}
