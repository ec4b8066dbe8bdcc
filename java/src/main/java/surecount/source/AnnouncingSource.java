package surecount.source;

import java.io.Serializable;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.RichSourceReaderContext;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SourceEvent;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.api.connector.source.SplitEnumerator;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.api.java.typeutils.ResultTypeQueryable;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.KafkaSourceEnumState;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.lineage.LineageVertex;
import org.apache.flink.streaming.api.lineage.LineageVertexProvider;
import surecount.base.Internals;
import surecount.base.JobClassLoader;
import surecount.sink.Commits;
import surecount.snapshots.Start;
import surecount.snapshots.StoredTopic;
import surecount.workers.EnvironmentLog;

/**
 * A Kafka source that announces each assigned partition before its first record, and can start at other offsets than a
 * snapshot's.
 *
 * <p>{@code Decoded} makes the watermarks, after decoding. It has to know the partitions for which it waits, even
 * before they have records.
 *
 * <p>surecount's consumers never reset an offset by themselves. If Kafka has deleted the records after a snapshot's
 * offset, and the user has accepted that, the new offset is given here.
 */
public final class AnnouncingSource<T>
        implements Source<T, KafkaPartitionSplit, KafkaSourceEnumState>,
                ResultTypeQueryable<T>,
                LineageVertexProvider {

    private static final long serialVersionUID = 1L;

    /**
     * A stopping offset that is never reached. It marks a split whose starting offset was replaced, so that this is not
     * done twice.
     */
    static final long MOVED = Long.MAX_VALUE;

    private final KafkaSource<T> source;
    private final Announcer<T> announcer;
    private final HashMap<String, Long> moved;
    private final HashMap<String, String> properties;

    /** Creates the record that announces a partition. Null if no announcements are needed. */
    public interface Announcer<T> extends Serializable {
        T announcement(String topic, int partition);
    }

    /**
     * {@code moved} has new starting offsets, by {@code TOPIC:PARTITION:OFFSET} of a snapshot. {@code properties}
     * are those of the source's consumers.
     */
    public AnnouncingSource(
            KafkaSource<T> source, Announcer<T> announcer, Map<String, String> moved, Map<String, String> properties) {
        Internals.requireForKafka("source", properties);
        this.properties = new HashMap<>(properties);
        this.source = source;
        this.announcer = announcer;
        this.moved = new HashMap<>();
        moved.forEach((split, offset) -> this.moved.put(split, Long.valueOf(offset)));
    }

    @Override
    public Boundedness getBoundedness() {
        return source.getBoundedness();
    }

    @Override
    public SourceReader<T, KafkaPartitionSplit> createReader(SourceReaderContext context) throws Exception {
        JobClassLoader.releaseAtEnd(context.getUserCodeClassLoader());
        Internals.requireForKafka("source", properties);
        // Each slot of a job has a reader.
        EnvironmentLog.silence();
        String clientId = properties.get("client.id.prefix") + "-" + context.getIndexOfSubtask();
        TopicIds topicIds = new TopicIds(properties);
        Progress progress = announcer == null ? null : Progress.begin(asked -> Progress.ask(topicIds.admin(), asked));
        Properties ofClients = new Properties();
        ofClients.putAll(properties);
        Function<String, StoredTopic> topics = name -> new StoredTopic(topicIds.admin(), ofClients, name);
        LastRecords lastRecords = new LastRecords(new Start(properties), announcer == null ? null : topics);
        String group = properties.get("group.id");
        var jobManager = Commits.jobManagerOf(((RichSourceReaderContext) context).getRuntimeContext());
        return new Reader<>(
                KafkaReaders.create(source, context, progress, lastRecords, topicIds::admin),
                announcer,
                moved,
                ReadAhead.begin(clientId),
                topicIds,
                progress,
                group,
                new RetiredSplits(properties.get("surecount.retired")),
                lastRecords,
                checkpoint -> Commits.await(jobManager, group, checkpoint));
    }

    @Override
    public SplitEnumerator<KafkaPartitionSplit, KafkaSourceEnumState> createEnumerator(
            SplitEnumeratorContext<KafkaPartitionSplit> context) throws Exception {
        return source.createEnumerator(context);
    }

    @Override
    public SplitEnumerator<KafkaPartitionSplit, KafkaSourceEnumState> restoreEnumerator(
            SplitEnumeratorContext<KafkaPartitionSplit> context, KafkaSourceEnumState state) throws Exception {
        if (source.getBoundedness() == Boundedness.BOUNDED) {
            return new EndingEnumerator(context, ending -> source.restoreEnumerator(ending, state));
        }
        return source.restoreEnumerator(context, state);
    }

    @Override
    public SimpleVersionedSerializer<KafkaPartitionSplit> getSplitSerializer() {
        return new CheckedSplit.Serializer(source.getSplitSerializer());
    }

    @Override
    public SimpleVersionedSerializer<KafkaSourceEnumState> getEnumeratorCheckpointSerializer() {
        return source.getEnumeratorCheckpointSerializer();
    }

    @Override
    public TypeInformation<T> getProducedType() {
        return source.getProducedType();
    }

    @Override
    public LineageVertex getLineageVertex() {
        return source.getLineageVertex();
    }

    /** The sinks of a source's job. */
    interface Sinks {
        /** Waits until they have committed the transactions of a checkpoint. Returns false if they do not. */
        boolean haveCommitted(long checkpoint) throws InterruptedException;
    }

    /** Announces partitions, and checks topic ids. The reader of Kafka's source does everything else. */
    @SuppressWarnings("try") // Its close() throws what that reader's throws.
    static final class Reader<T> implements SourceReader<T, KafkaPartitionSplit> {

        private final SourceReader<T, KafkaPartitionSplit> reader;
        private final Announcer<T> announcer;
        private final Map<String, Long> moved;
        private final ReadAhead readAhead;
        private final TopicIds topicIds;
        private final Progress progress;
        private final String group;
        private final RetiredSplits retired;
        private final LastRecords lastRecords;
        private final Sinks sinks;
        private final Queue<T> announcements = new ArrayDeque<>();

        /** Flink waits for this future if there are neither records nor announcements. */
        private CompletableFuture<Void> available = CompletableFuture.completedFuture(null);

        /** Null while there are records to read. */
        private CompletableFuture<Void> ended;

        Reader(
                SourceReader<T, KafkaPartitionSplit> reader,
                Announcer<T> announcer,
                Map<String, Long> moved,
                ReadAhead readAhead,
                TopicIds topicIds,
                Progress progress,
                String group,
                RetiredSplits retired,
                LastRecords lastRecords,
                Sinks sinks) {
            this.lastRecords = lastRecords;
            this.sinks = sinks;
            this.group = group;
            this.retired = retired;
            this.progress = progress;
            this.topicIds = topicIds;
            this.readAhead = readAhead;
            this.reader = reader;
            this.announcer = announcer;
            this.moved = moved;
        }

        @Override
        public void start() {
            reader.start();
        }

        @Override
        public InputStatus pollNext(ReaderOutput<T> output) throws Exception {
            T announcement = announcements.poll();
            if (announcement == null) {
                if (ended == null) {
                    InputStatus status = reader.pollNext(output);
                    if (status != InputStatus.END_OF_INPUT || progress == null) {
                        return status;
                    }
                    ended = progress.exhausted();
                }
                return ended.isDone() ? InputStatus.END_OF_INPUT : InputStatus.NOTHING_AVAILABLE;
            }
            output.collect(announcement);
            return InputStatus.MORE_AVAILABLE;
        }

        @Override
        public void addSplits(List<KafkaPartitionSplit> splits) {
            List<KafkaPartitionSplit> all = new ArrayList<>(splits.size());
            var numbered = GroupOffsets.resolved(retired.take(splits), () -> GroupOffsets.ask(topicIds.admin(), group));
            for (KafkaPartitionSplit split : numbered) {
                if (announcer != null) {
                    announcements.add(announcer.announcement(split.getTopic(), split.getPartition()));
                    // Announcements are emitted before any other record batch, so this keeps the order.
                    progress.emitted(split.getTopicPartition(), -1);
                }
                split.getStoppingOffset()
                        .filter(offset -> offset >= 0 && offset != MOVED)
                        .ifPresent(offset -> readAhead.stopAt(split.getTopicPartition(), offset));
                all.add(lastRecords.restore(moved(split)));
            }
            reader.addSplits(all);
            lastRecords.checkStart(all); // meanwhile, the consumer starts
            available.complete(null);
        }

        private KafkaPartitionSplit moved(KafkaPartitionSplit split) {
            long offset = split.getStartingOffset();
            Long to = moved.get(split.getTopic() + ":" + split.getPartition() + ":" + offset);
            if (to != null && split.getStoppingOffset().orElse(0L) != MOVED) {
                return new KafkaPartitionSplit(split.getTopicPartition(), to, MOVED);
            }
            // This partition was created later. At "earliest", Kafka's consumer would silently skip deleted records.
            return offset == KafkaPartitionSplit.EARLIEST_OFFSET
                    ? new KafkaPartitionSplit(
                            split.getTopicPartition(),
                            0,
                            split.getStoppingOffset().orElse(KafkaPartitionSplit.NO_STOPPING_OFFSET))
                    : split;
        }

        @Override
        public CompletableFuture<Void> isAvailable() {
            if (!announcements.isEmpty()) {
                return CompletableFuture.completedFuture(null);
            }
            CompletableFuture<Void> records = ended == null ? reader.isAvailable() : ended;
            if (records.isDone()) {
                return records;
            }
            // Return the same future until it is done, since Flink keeps waiting for the first one it got.
            if (available.isDone()) {
                available = new CompletableFuture<>();
            }
            CompletableFuture<Void> either = available;
            // The next poll throws the error.
            records.whenComplete((nothing, error) -> either.complete(null));
            return either;
        }

        @Override
        public List<KafkaPartitionSplit> snapshotState(long checkpoint) {
            List<KafkaPartitionSplit> splits = reader.snapshotState(checkpoint);
            topicIds.check(splits);
            return retired.addedTo(lastRecords.addedTo(splits));
        }

        @Override
        public void notifyCheckpointComplete(long checkpoint) throws Exception {
            if (!sinks.haveCommitted(checkpoint)) {
                return;
            }
            reader.notifyCheckpointComplete(checkpoint);
            // The answer does not matter: the topic may be deleted, and the next checkpoint tries again.
            retired.commit(offsets -> topicIds.admin().alterConsumerGroupOffsets(group, offsets));
        }

        @Override
        public void notifyCheckpointAborted(long checkpoint) throws Exception {
            reader.notifyCheckpointAborted(checkpoint);
        }

        @Override
        public void notifyNoMoreSplits() {
            reader.notifyNoMoreSplits();
        }

        @Override
        public void handleSourceEvents(SourceEvent event) {
            reader.handleSourceEvents(event);
        }

        @Override
        public void pauseOrResumeSplits(Collection<String> toPause, Collection<String> toResume) {
            reader.pauseOrResumeSplits(toPause, toResume);
        }

        @Override
        public void close() throws Exception {
            // Close this first: the consumer's thread may be waiting in it.
            readAhead.close();
            topicIds.close();
            reader.close();
        }
    }
}
