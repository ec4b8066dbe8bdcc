package surecount.source;

import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.function.ObjLongConsumer;
import java.util.function.Supplier;
import org.apache.flink.api.connector.source.SourceOutput;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.source.reader.SourceReaderOptions;
import org.apache.flink.connector.base.source.reader.splitreader.SplitsChange;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.metrics.KafkaSourceReaderMetrics;
import org.apache.flink.connector.kafka.source.reader.KafkaPartitionSplitReader;
import org.apache.flink.connector.kafka.source.reader.KafkaRecordEmitter;
import org.apache.flink.connector.kafka.source.reader.KafkaSourceReader;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.connector.kafka.source.reader.fetcher.KafkaSourceFetcherManager;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplitState;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetCommitCallback;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.internals.PollLimit;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.KafkaException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import surecount.base.Internals;

/**
 * Creates the reader of a Kafka source from the connector's parts, with a {@link PollLimit}, {@link ShortPolls}, an
 * {@link InputCheck} and a {@link Progress}.
 */
final class KafkaReaders {

    private KafkaReaders() {}

    /** {@code progress} is null for a source that no {@code Decoded} follows. Schemas are not opened. */
    static <T> SourceReader<T, KafkaPartitionSplit> create(
            KafkaSource<T> source,
            SourceReaderContext context,
            Progress progress,
            LastRecords lastRecords,
            Supplier<Admin> admin) {
        Properties properties = Internals.get(source, "props");
        Configuration configuration = new Configuration();
        properties.stringPropertyNames().forEach(name -> configuration.setString(name, properties.getProperty(name)));
        KafkaSourceReaderMetrics metrics = new KafkaSourceReaderMetrics(context.metricGroup());
        ObjLongConsumer<TopicPartition> started = progress == null ? (partition, offset) -> {} : progress::startsAt;
        // The connector ignores the queue that it is given, and the configured capacity: its own queue holds two polls.
        var fetchers = new KafkaSourceFetcherManager(
                null, () -> new SplitReader(properties, context, metrics, started, admin), finished -> {});
        Internals.set(fetchers.getQueue(), "capacity", configuration.get(SourceReaderOptions.ELEMENT_QUEUE_CAPACITY));
        KafkaRecordDeserializationSchema<T> schema = Internals.get(source, "deserializationSchema");
        var emitter = new Emitter<>(schema, progress, lastRecords);
        return new KafkaSourceReader<>(null, fetchers, emitter, configuration, context, metrics);
    }

    @SuppressWarnings("try") // Its close() is the connector's.
    private static final class SplitReader extends KafkaPartitionSplitReader {

        private final KafkaConsumer<?, ?> client;
        private final ObjLongConsumer<TopicPartition> started;
        private final ShortPolls polls = new ShortPolls();
        private final InputCheck check;

        SplitReader(
                Properties properties,
                SourceReaderContext context,
                KafkaSourceReaderMetrics metrics,
                ObjLongConsumer<TopicPartition> started,
                Supplier<Admin> admin) {
            super(properties, context, metrics);
            this.started = started;
            try {
                Internals.call(this, "ensureConsumer");
            } catch (ReflectiveOperationException e) {
                throw new KafkaException("cannot create Kafka's consumer", e.getCause() == null ? e : e.getCause());
            }
            client = Internals.get(this, "consumer");
            check = new InputCheck(client, properties, admin);
            PollLimit.install(client, check);
            polls.install(client, check::polled);
        }

        /** A split may start at its group's offset, which only the consumer knows. It has looked it up by now. */
        @Override
        public void handleSplitsChanges(SplitsChange<KafkaPartitionSplit> change) {
            change.splits().forEach(check::assigned);
            super.handleSplitsChanges(change);
            for (KafkaPartitionSplit split : change.splits()) {
                TopicPartition partition = split.getTopicPartition();
                polls.reached(partition, split.getStartingOffset());
                if (split.getStartingOffset() >= 0) {
                    started.accept(partition, split.getStartingOffset());
                } else if (client.assignment().contains(partition)) {
                    started.accept(partition, client.position(partition));
                }
            }
        }

        /** Commits the offsets of the checkpoint. The connector would move them on to the consumer's position. */
        @Override
        public void notifyCheckpointComplete(
                Map<TopicPartition, OffsetAndMetadata> offsets, Set<TopicPartition> unread, OffsetCommitCallback then) {
            client.commitAsync(offsets, then);
            polls.committed(offsets);
        }

        @Override
        public void close() throws Exception {
            check.close();
            super.close();
        }
    }

    private static final class Emitter<T> extends KafkaRecordEmitter<T> {

        private final Progress progress;
        private final LastRecords lastRecords;

        Emitter(KafkaRecordDeserializationSchema<T> schema, Progress progress, LastRecords lastRecords) {
            super(schema);
            this.lastRecords = lastRecords;
            this.progress = progress;
        }

        @Override
        public void emitRecord(
                ConsumerRecord<byte[], byte[]> recordBatch, SourceOutput<T> output, KafkaPartitionSplitState split)
                throws Exception {
            lastRecords.emitted(split.getTopicPartition(), recordBatch);
            if (progress != null) {
                // Note it first: it may come back from Python before this call returns.
                progress.emitted(split.getTopicPartition(), recordBatch.offset() + 1);
            }
            super.emitRecord(recordBatch, output, split);
        }
    }
}
