package surecount.sink;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Properties;
import java.util.Set;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaWriterState;
import org.apache.flink.connector.kafka.sink.KafkaWriters;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import surecount.snapshots.Start;
import surecount.snapshots.StoredTopic;

/**
 * Kafka's writer, which writes aborted transactions again, and writes only while it has its {@link Lease}.
 *
 * <p>Its snapshots say where its records are. That is all that a restore needs to copy or to refuse.
 */
final class GuardedWriter
        implements StatefulSinkWriter<byte[][], WriterState>, CommittingSinkWriter<byte[][], KafkaCommittable> {

    private static final Logger LOG = LoggerFactory.getLogger(GuardedWriter.class);

    private final KafkaWriters<byte[][]> kafka;
    private final ClosingWriter<byte[][], KafkaWriterState, KafkaCommittable> writer;
    private final Properties properties;
    private final SharedAdmin admin;
    private final StoredTopic topic;
    private final SinkSubtask subtask;
    private final String start;
    private final Set<Long> producerIds = new HashSet<>();
    private final List<String> prepared = new ArrayList<>();

    private Lease lease;
    private boolean hasUsedLease;
    private WrittenOffsets offsets;
    private boolean hasEnded;

    private GuardedWriter(
            KafkaSink<byte[][]> sink,
            Properties properties,
            String topic,
            String prefix,
            WriterInitContext context,
            Collection<WriterState> states) {
        this.properties = properties;
        this.start = new Start(properties).id();
        this.subtask = SinkSubtask.take(context, prefix);
        this.kafka = new KafkaWriters<>(sink, context, states.stream().map(WriterState::ids).toList());
        this.writer = new ClosingWriter<>(kafka.stateful(), kafka.committing());
        this.admin = new SharedAdmin(context.getJobInfo().getJobId(), properties);
        this.topic = new StoredTopic(admin.get(), properties, topic);
    }

    /** Starts a writer from its state, which is empty without a snapshot. A refusal ends the job. */
    static GuardedWriter restore(
            KafkaSink<byte[][]> sink,
            Properties properties,
            String topic,
            String prefix,
            WriterInitContext context,
            Collection<WriterState> states)
            throws IOException {
        GuardedWriter guarded = new GuardedWriter(sink, properties, topic, prefix, context, states);
        try {
            guarded.begin(prefix, states);
            var clock = context.getProcessingTimeService();
            clock.registerTimer(clock.getCurrentProcessingTime(), due -> guarded.copyAborted());
        } catch (IOException | RuntimeException e) {
            guarded.close(); // Flink closes only a writer that has started
            throw e;
        }
        return guarded;
    }

    private void begin(String prefix, Collection<WriterState> states) throws IOException {
        try (topic) {
            // 1. Check that the snapshot is the newest, and stop any other job.
            Takeover takeover = new Takeover(admin.get(), topic, properties, prefix, states);
            lease = takeover.run(kafka.ownedSubtasks(), kafka.totalSubtasks());
            hasUsedLease = takeover.hasKept(lease);
            subtask.commits.register();

            // 2. Abort what was written after the snapshot, and begin a transaction.
            var ends = topic.askForEnds();
            kafka.initialize(admin.get(), record -> offsets.note(record));
            producerIds.add(kafka.producerId());
            long nowMs = System.currentTimeMillis();
            offsets = new WrittenOffsets(StoredTopic.answer(ends, "the offsets of " + topic.name()), topic::askForEnds, nowMs);
        }
    }

    /**
     * Writes the snapshot's aborted transactions again, before any new record. That waits until the task runs: its other
     * operators restore their state after the writer, which may take longer than a transaction may last.
     */
    private void copyAborted() throws IOException {
        if (subtask.aborted.isEmpty()) {
            return;
        }
        try (topic) {
            for (AbortedTransaction aborted : subtask.aborted) {
                copy(aborted);
            }
            subtask.aborted.clear();
        }
    }

    private void copy(AbortedTransaction aborted) throws IOException {
        // An old running total must not follow a newer one. Only the tombstone of a closed window is never written again.
        boolean isForTombstones = Settlement.rewrites(properties);
        long records = aborted.copy(topic, record -> {
            if (!isForTombstones || record.value() == null) {
                kafka.send(record);
            }
        });
        LOG.warn("Kafka has aborted the transaction {}. Its {} records are written again.", aborted.id(), records);
    }

    @Override
    public void write(byte[][] element, Context context) throws IOException, InterruptedException {
        copyAborted();
        writer.write(element, context);
    }

    @Override
    public void writeWatermark(Watermark watermark) throws IOException, InterruptedException {
        writer.writeWatermark(watermark);
    }

    @Override
    public void flush(boolean endOfInput) throws IOException, InterruptedException {
        hasEnded |= endOfInput;
        copyAborted();
        writer.flush(endOfInput);
    }

    @Override
    public Collection<KafkaCommittable> prepareCommit() throws IOException, InterruptedException {
        // After the flush: a job that takes the lease later finds these records in the topic.
        confirmLease();
        Extent extent = offsets.finishTransaction();
        List<KafkaCommittable> transactions = new ArrayList<>();
        for (KafkaCommittable committable : writer.prepareCommit()) {
            transactions.add(new Transaction(committable, extent));
            prepared.add(committable.getTransactionalId());
        }
        return transactions;
    }

    /**
     * The job that has taken the lease may have been refused since, by another sink. So the job that was there first
     * restarts, and takes it back unless the other has committed. A job that loses it before any checkpoint gives up.
     */
    private void confirmLease() throws IOException {
        if (lease.status(admin.get()) == Lease.Status.TAKEN) {
            String found = "another job of this name has started to write " + topic.name();
            if (hasUsedLease) {
                throw new IOException(found + "; this one restarts, and ends if the other has committed");
            }
            throw Start.refusal(found + ", so this one ends before it commits; let only one of them run");
        }
        hasUsedLease = true;
    }

    @Override
    public List<WriterState> snapshotState(long checkpoint) throws IOException {
        List<KafkaWriterState> ids = writer.snapshotState(checkpoint);
        producerIds.add(kafka.producerId());
        subtask.commits.prepared(checkpoint, prepared, hasEnded);
        prepared.clear();
        long nowMs = System.currentTimeMillis();
        var reach = new WriterState.Reach(start, nowMs, lease, offsets.ends(nowMs), Set.copyOf(producerIds));
        return ids.stream().map(owned -> new WriterState(owned, reach)).toList();
    }

    @Override
    public void close() {
        try (admin) {
            writer.close();
        }
    }
}
