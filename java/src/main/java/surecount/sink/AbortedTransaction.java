package surecount.sink;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;
import java.util.function.Consumer;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.Record;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.RecordBatch;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.utils.BufferSupplier;
import surecount.snapshots.Start;
import surecount.snapshots.StoredTopic;

/** A transaction of the restored snapshot that Kafka has aborted. An abort only adds a marker: the records stay. */
final class AbortedTransaction {

    private final KafkaCommittable transaction;
    private final Extent extent;
    private final long checkpoint;
    private final boolean mustBeWhole;
    private long copied;

    AbortedTransaction(KafkaCommittable transaction, Extent extent, long checkpoint, boolean mustBeWhole) {
        this.transaction = transaction;
        this.extent = extent;
        this.checkpoint = checkpoint;
        this.mustBeWhole = mustBeWhole;
    }

    String id() {
        return transaction.getTransactionalId();
    }

    /** Passes its records on, each partition's in their order, and returns their number. Ends the job if some are gone. */
    long copy(StoredTopic topic, Consumer<ProducerRecord<byte[], byte[]>> to) throws IOException {
        Map<Integer, Long> firsts = topic.firsts();
        Map<Integer, Long> ends = topic.ends();
        try (BufferSupplier buffers = BufferSupplier.create()) {
            for (var entry : extent.spans().entrySet()) {
                int partition = entry.getKey();
                long from = Math.max(entry.getValue().first, firsts.getOrDefault(partition, 0L));
                long until = Math.min(entry.getValue().last + 1, ends.getOrDefault(partition, 0L));
                topic.read(partition, from, until, batch -> {
                    if (isOwn(batch)) {
                        copy(batch, buffers, record -> to.accept(sameRecord(topic.name(), partition, record)));
                    }
                    return true;
                });
            }
        }
        if (mustBeWhole && copied != extent.records()) {
            throw Start.refusal(Settlement.refusal(Outcome.LOST, checkpoint, id(), topic.name()));
        }
        return copied;
    }

    private boolean isOwn(RecordBatch batch) {
        return batch.producerId() == transaction.getProducerId()
                && batch.producerEpoch() == transaction.getEpoch()
                && !batch.isControlBatch();
    }

    /** One record at a time: a batch of some kilobytes may hold gigabytes. */
    private void copy(RecordBatch batch, BufferSupplier buffers, Consumer<Record> to) {
        try (var records = batch.streamingIterator(buffers)) {
            while (records.hasNext()) {
                to.accept(records.next());
                copied++;
            }
        }
    }

    private static ProducerRecord<byte[], byte[]> sameRecord(String topic, int partition, Record record) {
        long timestamp = Math.max(0, record.timestamp());
        return new ProducerRecord<>(
                topic, partition, timestamp, bytes(record.key()), bytes(record.value()), Arrays.asList(record.headers()));
    }

    private static byte[] bytes(ByteBuffer buffer) {
        if (buffer == null) {
            return null;
        }
        byte[] bytes = new byte[buffer.remaining()];
        buffer.get(bytes);
        return bytes;
    }
}
