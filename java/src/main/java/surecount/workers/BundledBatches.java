package surecount.workers;

import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.functions.python.DataStreamPythonFunctionInfo;
import org.apache.flink.streaming.api.operators.python.process.AbstractExternalDataStreamPythonFunctionOperator;
import org.apache.flink.streaming.api.operators.python.process.ExternalPythonProcessOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import surecount.base.Internals;
import surecount.batches.Batcher;
import surecount.batches.Pace;

/**
 * PyFlink's operator for process functions, which also ends a bundle after a batch that {@link Batcher} marked as the
 * last.
 *
 * <p>At the end of a bundle, the task waits for Python. Within a bundle, Python works while the task reads on. So a
 * bundle should be long while many records wait, and end at once if none do, or if Python is slow ({@link Pace}).
 * PyFlink itself limits bundles only by number and time.
 */
public final class BundledBatches<T> extends ExternalPythonProcessOperator<byte[], T> {

    private static final long serialVersionUID = 1L;

    private transient Pace pace;

    /** Takes the same arguments as PyFlink's operator. */
    public BundledBatches(
            Configuration configuration,
            DataStreamPythonFunctionInfo function,
            TypeInformation<byte[]> input,
            TypeInformation<T> output) {
        super(configuration, function, input, output);
    }

    @Override
    public void open() throws Exception {
        Internals.require("bundles", getClass().getClassLoader());
        pace = new Pace();
        super.open();
    }

    @Override
    public void processElement(StreamRecord<byte[]> batch) throws Exception {
        pace.sent(batch.getValue().length, System.nanoTime());
        super.processElement(batch);
        if (batch.getTimestamp() == Batcher.LAST || pace.isEnough()) {
            invokeFinishBundle();
        }
    }

    @Override
    protected void invokeFinishBundle() throws Exception {
        super.invokeFinishBundle();
        pace.ended(System.nanoTime());
    }

    @Override
    public <O> AbstractExternalDataStreamPythonFunctionOperator<O> copy(
            DataStreamPythonFunctionInfo function, TypeInformation<O> output) {
        return new BundledBatches<>(config, function, getInputTypeInfo(), output);
    }
}
