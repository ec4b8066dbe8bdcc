package surecount;

import java.util.Map;
import java.util.Properties;
import java.util.function.ObjLongConsumer;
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
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetCommitCallback;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.internals.PollLimit;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;

/**
 * Creates the reader of a Kafka source from the connector's parts, with a {@link PollLimit}, {@link ShortPolls} and a
 * {@link Progress}.
 */
final class KafkaReaders {

    private KafkaReaders() {}

    /** {@code progress} is null for a source that no {@link Decoded} follows. Schemas are not opened. */
    static <T> SourceReader<T, KafkaPartitionSplit> create(
            KafkaSource<T> source, SourceReaderContext context, Progress progress) {
        Properties properties = Internals.get(source, "props");
        Configuration configuration = new Configuration();
        properties.stringPropertyNames().forEach(name -> configuration.setString(name, properties.getProperty(name)));
        KafkaSourceReaderMetrics metrics = new KafkaSourceReaderMetrics(context.metricGroup());
        ObjLongConsumer<TopicPartition> started = progress == null ? (partition, offset) -> {} : progress::startsAt;
        // The connector ignores the queue that it is given, and the configured capacity: its own queue holds two polls.
        var fetchers = new KafkaSourceFetcherManager(
                null, () -> new SplitReader(properties, context, metrics, started), finished -> {});
        Internals.set(fetchers.getQueue(), "capacity", configuration.get(SourceReaderOptions.ELEMENT_QUEUE_CAPACITY));
        KafkaRecordDeserializationSchema<T> schema = Internals.get(source, "deserializationSchema");
        var emitter = progress == null ? new KafkaRecordEmitter<>(schema) : new Emitter<>(schema, progress);
        return new KafkaSourceReader<>(null, fetchers, emitter, configuration, context, metrics);
    }

    @SuppressWarnings("try") // Its close() is the connector's.
    private static final class SplitReader extends KafkaPartitionSplitReader {

        private final KafkaConsumer<?, ?> client;
        private final ObjLongConsumer<TopicPartition> started;
        private final ShortPolls polls = new ShortPolls();

        SplitReader(
                Properties properties,
                SourceReaderContext context,
                KafkaSourceReaderMetrics metrics,
                ObjLongConsumer<TopicPartition> started) {
            super(properties, context, metrics);
            this.started = started;
            client = Internals.get(this, "consumer");
            PollLimit.install(client);
            polls.install(client);
        }

        /** A split may start at its group's offset, which only the consumer knows. It has looked it up by now. */
        @Override
        public void handleSplitsChanges(SplitsChange<KafkaPartitionSplit> change) {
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

        @Override
        public void notifyCheckpointComplete(Map<TopicPartition, OffsetAndMetadata> offsets, OffsetCommitCallback then) {
            super.notifyCheckpointComplete(offsets, then);
            polls.committed(offsets);
        }
    }

    private static final class Emitter<T> extends KafkaRecordEmitter<T> {

        private final Progress progress;

        Emitter(KafkaRecordDeserializationSchema<T> schema, Progress progress) {
            super(schema);
            this.progress = progress;
        }

        @Override
        public void emitRecord(
                ConsumerRecord<byte[], byte[]> recordBatch, SourceOutput<T> output, KafkaPartitionSplitState split)
                throws Exception {
            // Note it first: it may come back from Python before this call returns.
            progress.emitted(split.getTopicPartition(), recordBatch.offset() + 1);
            super.emitRecord(recordBatch, output, split);
        }
    }
}
