package surecount;

import org.apache.flink.streaming.api.functions.ProcessFunction;
import org.apache.flink.streaming.api.operators.ProcessOperator;

/** Runs a process function after a Python operator, and keeps the {@link ChannelWatch} of their task. */
public final class WatchingProcess<I, O> extends ProcessOperator<I, O> {

    private static final long serialVersionUID = 1L;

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
    public void close() throws Exception {
        if (watch != null) {
            watch.close();
        }
        super.close();
    }
}
