package surecount.snapshots;

import java.io.IOException;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Node;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartitionInfo;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.ControlRecordType;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.Record;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;

/** A topic as the brokers store it, with aborted records and transaction markers. */
public final class StoredTopic implements AutoCloseable {

    private static final int FETCH_BYTES = 1 << 20;

    private final Admin admin;
    private final Properties properties;
    private final String name;
    private final Map<Integer, Node> leaders = new HashMap<>();
    private BatchFetcher fetcher;

    /** Gets each batch, and returns whether it wants more. */
    public interface BatchVisitor {
        boolean visit(RecordBatch batch) throws IOException;
    }

    /** {@code properties} are those with which the admin client connects. */
    public StoredTopic(Admin admin, Properties properties, String name) {
        this.admin = admin;
        this.properties = properties;
        this.name = name;
    }

    public String name() {
        return name;
    }

    /** Returns the first offset of each partition. A missing topic has no partitions. */
    public Map<Integer, Long> firsts() throws IOException {
        return answer(ask(OffsetSpec.earliest()), "the offsets of " + name);
    }

    /** Returns the offset after the last record of each partition, be it committed or not. */
    public Map<Integer, Long> ends() throws IOException {
        return answer(askForEnds(), "the offsets of " + name);
    }

    /** Like {@link #ends}, without waiting. */
    public CompletableFuture<Map<Integer, Long>> askForEnds() {
        return ask(OffsetSpec.latest());
    }

    private CompletableFuture<Map<Integer, Long>> ask(OffsetSpec which) {
        return partitions().thenCompose(partitions -> {
            Map<TopicPartition, OffsetSpec> asked = new HashMap<>();
            partitions.forEach(info -> asked.put(new TopicPartition(name, info.partition()), which));
            return admin.listOffsets(asked).all().toCompletionStage().thenApply(answers -> {
                Map<Integer, Long> offsets = new TreeMap<>();
                answers.forEach((partition, info) -> offsets.put(partition.partition(), info.offset()));
                return offsets;
            });
        });
    }

    private CompletableFuture<Collection<TopicPartitionInfo>> partitions() {
        CompletableFuture<Collection<TopicPartitionInfo>> partitions = new CompletableFuture<>();
        admin.describeTopics(List.of(name)).topicNameValues().get(name).whenComplete((described, error) -> {
            if (error == null) {
                partitions.complete(described.partitions());
            } else if (error instanceof UnknownTopicOrPartitionException) {
                partitions.complete(List.of());
            } else {
                partitions.completeExceptionally(error);
            }
        });
        return partitions;
    }

    /**
     * Visits the batches that have an offset from {@code from} to before {@code until}, in their order. Throws
     * IOException if Kafka does not send them all: callers take a batch that they have not seen for deleted.
     */
    public void read(int partition, long from, long until, BatchVisitor visitor) throws IOException {
        long next = from;
        while (next < until) {
            long asked = next;
            for (RecordBatch batch : fetch(partition, asked)) {
                if (batch.baseOffset() >= until || !visitor.visit(batch)) {
                    return;
                }
                next = batch.nextOffset();
            }
            if (next <= asked) {
                throw new IOException(name + "-" + partition + " ends at offset " + asked + ", and not at " + until);
            }
        }
    }

    private Iterable<? extends RecordBatch> fetch(int partition, long offset) throws IOException {
        if (fetcher == null) {
            fetcher = new BatchFetcher(properties);
        }
        if (!leaders.containsKey(partition)) {
            answer(partitions(), "the leaders of " + name).forEach(info -> leaders.put(info.partition(), info.leader()));
        }
        return fetcher.fetch(leaders.get(partition), new TopicPartition(name, partition), offset, FETCH_BYTES);
    }

    /** What a batch in a topic holds: records, or the marker that ends a transaction. */
    public enum Content {
        RECORDS,
        COMMIT,
        ABORT
    }

    /** Returns what a batch holds. Null for a marker that compaction has emptied. */
    public static Content contentOf(RecordBatch batch) {
        if (!batch.isControlBatch()) {
            return Content.RECORDS;
        }
        for (Record marker : batch) {
            ControlRecordType type = ControlRecordType.parse(marker.key());
            if (type == ControlRecordType.COMMIT) {
                return Content.COMMIT;
            }
            if (type == ControlRecordType.ABORT) {
                return Content.ABORT;
            }
        }
        return null;
    }

    /** Waits for an answer of the brokers. Throws IOException, after which Flink restarts the job and asks again. */
    public static <T> T answer(Future<T> asked, String what) throws IOException {
        try {
            return asked.get();
        } catch (ExecutionException e) {
            throw new IOException("Kafka does not tell " + what, e.getCause());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IOException("interrupted while asking for " + what, e);
        }
    }

    @Override
    public void close() {
        if (fetcher != null) {
            fetcher.close();
            fetcher = null;
        }
    }
}
