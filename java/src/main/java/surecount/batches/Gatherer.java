package surecount.batches;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.record.TimestampType;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.BoundedOneInput;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;

/**
 * Gathers the elements of a user's stream into groups, each of which is one array of bytes.
 *
 * <p>An element is treated like a Kafka record without key and headers. Its partition is the subtask, and its offset
 * counts from the start of the task. A group ends at a size, after some time, and before each watermark and barrier. So
 * the operator needs no state.
 */
abstract class Gatherer<T> extends AbstractStreamOperator<byte[]>
        implements OneInputStreamOperator<T, byte[]>, BoundedOneInput {

    private static final long serialVersionUID = 1L;

    private static final int MAX_BYTES = 32 << 10;
    private static final long MAX_MS = 20;

    private final int maxRecords;

    private transient List<ConsumerRecord<byte[], byte[]>> records;
    private transient RecordHeaders noHeaders;
    private transient int subtask;
    private transient long offset;
    private transient long bytes;
    private transient boolean isTimed;

    Gatherer(int maxRecords) {
        this.maxRecords = maxRecords;
    }

    /** Returns an element's value, or null. The element may be reused afterwards. */
    abstract byte[] valueOf(T element);

    /** Encodes a group, which is not empty. */
    abstract byte[] encode(List<ConsumerRecord<byte[], byte[]>> group);

    @Override
    public void open() throws Exception {
        super.open();
        records = new ArrayList<>();
        noHeaders = new RecordHeaders();
        subtask = getRuntimeContext().getTaskInfo().getIndexOfThisSubtask();
    }

    @Override
    public void processElement(StreamRecord<T> element) {
        byte[] value = element.getValue() == null ? null : valueOf(element.getValue());
        int size = value == null ? 0 : value.length;
        if (bytes + size > MAX_BYTES) {
            flush();
        }
        long timestamp = Math.max(element.getTimestamp(), ConsumerRecord.NO_TIMESTAMP);
        records.add(new ConsumerRecord<>(
                "", subtask, offset++, timestamp, TimestampType.CREATE_TIME, -1, size, null, value, noHeaders,
                Optional.empty()));
        bytes += size;
        if (records.size() >= maxRecords) {
            flush();
        } else if (!isTimed) {
            isTimed = true;
            long due = getProcessingTimeService().getCurrentProcessingTime() + MAX_MS;
            getProcessingTimeService().registerTimer(due, now -> {
                isTimed = false;
                flush();
            });
        }
    }

    private void flush() {
        if (!records.isEmpty()) {
            byte[] group = encode(records);
            records.clear();
            bytes = 0;
            output.collect(new StreamRecord<>(group));
        }
    }

    @Override
    public void processWatermark(Watermark mark) throws Exception {
        flush();
        super.processWatermark(mark);
    }

    @Override
    public void processWatermarkStatus(WatermarkStatus status) throws Exception {
        flush();
        super.processWatermarkStatus(status);
    }

    @Override
    public void prepareSnapshotPreBarrier(long checkpoint) {
        flush();
    }

    @Override
    public void endInput() {
        flush();
    }
}
