package surecount.workers;

import java.nio.charset.StandardCharsets;
import org.apache.flink.streaming.api.functions.ProcessFunction;
import org.apache.flink.streaming.api.operators.ProcessOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.types.Row;
import surecount.snapshots.Start;

/**
 * Runs a process function after a Python operator, and keeps the {@link ChannelWatch} of their task.
 *
 * <p>An error in Python would only restart the job. So a function whose state does not fit sends a row {@link #REFUSAL}.
 */
public final class WatchingProcess<I, O> extends ProcessOperator<I, O> {

    private static final long serialVersionUID = 1L;

    /** In place of a row's number: its bytes are the text of an error that ends the job. */
    static final int REFUSAL = -4;

    private transient ChannelWatch watch;

    public WatchingProcess(ProcessFunction<I, O> function) {
        super(function);
    }

    @Override
    public void open() throws Exception {
        super.open();
        watch = ChannelWatch.start(getContainingTask());
    }

    @Override
    public void processElement(StreamRecord<I> element) throws Exception {
        if (element.getValue() instanceof Row row && (Integer) row.getField(0) == REFUSAL) {
            throw Start.refusal(new String((byte[]) row.getField(1), StandardCharsets.UTF_8));
        }
        super.processElement(element);
    }

    @Override
    public void close() throws Exception {
        if (watch != null) {
            watch.close();
        }
        super.close();
    }
}
