package surecount.sink;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.producer.RecordMetadata;

/** Follows where a writer's records land: the {@link Extent} of its open transaction, and the ends of its reach. */
final class WrittenOffsets {

    /**
     * How often the ends move past the records of others. Otherwise a start would read a partition from where this
     * writer has last written.
     */
    private static final long REFRESH_MS = 60_000;

    private final Map<Integer, Long> ends;
    private final Supplier<CompletableFuture<Map<Integer, Long>>> endsOfTopic;
    private CompletableFuture<Map<Integer, Long>> asked;
    private long askedMs;
    private Extent open = new Extent();

    /** {@code ends} are those of the topic, before the writer's first record. */
    WrittenOffsets(Map<Integer, Long> ends, Supplier<CompletableFuture<Map<Integer, Long>>> endsOfTopic, long nowMs) {
        this.ends = new HashMap<>(ends);
        this.endsOfTopic = endsOfTopic;
        this.askedMs = nowMs;
    }

    /** Notes a record that a broker has acknowledged. The producer's thread calls it. */
    synchronized void note(RecordMetadata record) {
        open.add(record.partition(), record.offset(), record.offset(), 1);
    }

    /** Returns the extent of the flushed transaction, and begins the next. */
    synchronized Extent finishTransaction() {
        Extent finished = open;
        open = new Extent();
        finished.spans().forEach((partition, span) -> ends.merge(partition, span.last + 1, Math::max));
        return finished;
    }

    /** Returns the ends at a snapshot. It takes an earlier answer of the brokers, and waits for none. */
    Map<Integer, Long> ends(long nowMs) {
        if (asked != null && asked.isDone()) {
            asked.exceptionally(unanswered -> Map.of()).join().forEach((at, end) -> ends.merge(at, end, Math::max));
            asked = null;
        }
        if (asked == null && nowMs - askedMs >= REFRESH_MS) {
            asked = endsOfTopic.get();
            askedMs = nowMs;
        }
        return Map.copyOf(ends);
    }
}
