package surecount.watermarks;

import org.apache.flink.api.common.TaskInfo;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.types.Row;
import surecount.records.RecordBatchLayout;

/**
 * Follows the windows step, and reports its {@link ClosingLimit}. Python sends that in a row of the kind {@link #LIMIT},
 * as a little-endian int64. All other rows pass.
 *
 * <p>A limit ends when the watermark has reached it, unless Python has sent the next. So none holds the watermark
 * forever.
 */
public final class ClosingReporter extends AbstractStreamOperator<Row> implements OneInputStreamOperator<Row, Row> {

    private static final long serialVersionUID = 1L;

    static final int LIMIT = 2;

    private final String name;

    private transient ClosingLimit exchange;
    private transient long limit;

    /** {@code name} is the same as in {@link Decoded#limitedBy}. */
    public ClosingReporter(String name) {
        this.name = name;
    }

    @Override
    public void open() throws Exception {
        super.open();
        // Until the first watermark or limit, the report from before a restart holds.
        limit = Long.MIN_VALUE;
        exchange = new ClosingLimit(getContainingTask().getEnvironment().getGlobalAggregateManager(), name, limit);
        exchange.start(exchange::tell);
    }

    @Override
    public void processElement(StreamRecord<Row> element) {
        if ((Integer) element.getValue().getField(0) == LIMIT) {
            report(RecordBatchLayout.view((byte[]) element.getValue().getField(1)).getLong());
        } else {
            output.collect(element);
        }
    }

    @Override
    public void processWatermark(Watermark watermark) throws Exception {
        if (watermark.getTimestamp() >= limit) {
            report(ClosingLimit.UNLIMITED);
        }
        super.processWatermark(watermark);
    }

    private void report(long next) {
        limit = next;
        TaskInfo task = getRuntimeContext().getTaskInfo();
        exchange.report(task.getIndexOfThisSubtask(), task.getNumberOfParallelSubtasks(), limit);
    }

    @Override
    public void close() throws Exception {
        if (exchange != null) {
            exchange.close();
        }
        super.close();
    }
}
