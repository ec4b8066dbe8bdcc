package surecount.batches;

import java.nio.ByteBuffer;
import java.util.List;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import surecount.outputs.Outgoing;
import surecount.records.RecordBatchLayout;

/**
 * Gathers pickled elements into blocks, in which {@code udfs/pickles.py} replaces them by JSON. A block has for each
 * element: int64 timestamp, int32 length, and the bytes. Numbers are little-endian.
 */
public final class Pickles extends Gatherer<byte[]> {

    private static final long serialVersionUID = 1L;

    public Pickles() {
        super(Integer.MAX_VALUE);
    }

    @Override
    byte[] valueOf(byte[] element) {
        return element.clone();
    }

    @Override
    byte[] encode(List<ConsumerRecord<byte[], byte[]>> group) {
        int size = group.stream().mapToInt(record -> Long.BYTES + Integer.BYTES + record.serializedValueSize()).sum();
        ByteBuffer to = RecordBatchLayout.buffer(size);
        for (ConsumerRecord<byte[], byte[]> record : group) {
            to.putLong(record.timestamp()).putInt(record.value().length).put(record.value());
        }
        return to.array();
    }

    /** Splits blocks into elements with their timestamps. */
    public static final class Split extends AbstractStreamOperator<byte[]>
            implements OneInputStreamOperator<byte[], byte[]> {

        private static final long serialVersionUID = 1L;

        @Override
        public void processElement(StreamRecord<byte[]> block) {
            ByteBuffer from = RecordBatchLayout.view(block.getValue());
            while (from.hasRemaining()) {
                long timestamp = from.getLong();
                output.collect(new StreamRecord<>(Outgoing.part(from), timestamp));
            }
        }
    }
}
