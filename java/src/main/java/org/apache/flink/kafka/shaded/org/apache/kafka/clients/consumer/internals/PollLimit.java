package org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.internals;

import java.util.Optional;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.Node;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.SerializationException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.Record;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.TimestampType;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.utils.BufferSupplier;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.utils.LogContext;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.utils.Time;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import surecount.base.Internals;

/**
 * Ends a consumer's poll at a number of decompressed bytes. Kafka limits a poll by records, and a fetch by compressed
 * bytes, so a fetch of some kilobytes may hold gigabytes.
 *
 * <p>This class is surecount's. It is in Kafka's package, because only there it sees each record whole, as it is
 * decompressed. Deserializers are not called for a record without key and value, and interceptors come too late.
 */
public final class PollLimit<K, V> extends FetchCollector<K, V> {

    /** A poll ends after the record with which it exceeds this size. */
    public static final long MAX_BYTES = 8 << 20;

    /** About what the objects of a header take on the heap. In Kafka, a header may have only two bytes. */
    static final long HEADER_BYTES = 160;

    private static final Logger LOG = LoggerFactory.getLogger(PollLimit.class);

    /** Sees each answer to a fetch, after all earlier records of its partition were polled, and before its own. */
    public interface FetchGuard {

        /** Returns whether the consumer may take the records. Otherwise it fetches them again. */
        boolean admits(TopicPartition partition, Node leader, long logStart);

        /** The partition does not have the offset. If this returns, the consumer throws. */
        void outOfRange(TopicPartition partition, long offset);
    }

    private final FetchGuard guard;
    private final ConsumerMetadata metadata;
    private final SubscriptionState subscriptions;
    private final BufferSupplier buffers = BufferSupplier.create();
    private long bytes;

    private PollLimit(FetchCollector<K, V> replaced, FetchGuard guard) {
        super(
                new LogContext(),
                Internals.get(replaced, "metadata"),
                Internals.get(replaced, "subscriptions"),
                Internals.get(replaced, "fetchConfig"),
                Internals.get(replaced, "deserializers"),
                Internals.get(replaced, "metricsManager"),
                Time.SYSTEM);
        this.guard = guard;
        metadata = Internals.get(replaced, "metadata");
        subscriptions = Internals.get(replaced, "subscriptions");
    }

    /** Limits the polls of a consumer that has not polled yet. */
    public static void install(KafkaConsumer<?, ?> consumer, FetchGuard guard) {
        Object fetcher = Internals.get(Internals.get(consumer, "delegate"), "fetcher");
        FetchCollector<?, ?> replaced = Internals.get(fetcher, "fetchCollector");
        Internals.set(fetcher, "fetchCollector", new PollLimit<>(replaced, guard));
    }

    @Override
    public Fetch<K, V> collectFetch(FetchBuffer buffer) {
        bytes = 0;
        return super.collectFetch(buffer);
    }

    @Override
    protected CompletedFetch initialize(CompletedFetch fetched) {
        try {
            if (super.initialize(fetched) == null) {
                return null;
            }
        } catch (OffsetOutOfRangeException e) {
            guard.outOfRange(fetched.partition, fetched.nextFetchOffset());
            throw e;
        }
        Node leader = metadata.currentLeader(fetched.partition).leader.orElse(null);
        return guard.admits(fetched.partition, leader, fetched.partitionData.logStartOffset()) ? new Counted(fetched) : null;
    }

    /** The fetched records of a partition, whose bytes count towards the poll. */
    private final class Counted extends CompletedFetch {

        private final CompletedFetch fetched;

        Counted(CompletedFetch fetched) {
            super(
                    LOG,
                    PollLimit.this.subscriptions,
                    buffers,
                    fetched.partition,
                    fetched.partitionData,
                    null,
                    fetched.nextFetchOffset());
            this.fetched = fetched;
            setInitialized();
        }

        @Override
        void recordAggregatedMetrics(int bytesRead, int recordsRead) {
            fetched.recordAggregatedMetrics(bytesRead, recordsRead);
        }

        /** Kafka answers the exception by returning the records before this one, which comes first in the next poll. */
        @Override
        <A, B> ConsumerRecord<A, B> parseRecord(
                Deserializers<A, B> deserializers,
                TopicPartition of,
                Optional<Integer> leaderEpoch,
                TimestampType timestampType,
                Record record) {
            if (bytes > MAX_BYTES) {
                throw new SerializationException("the poll is full");
            }
            bytes += record.sizeInBytes() + HEADER_BYTES * record.headers().length;
            return super.parseRecord(deserializers, of, leaderEpoch, timestampType, record);
        }
    }
}
