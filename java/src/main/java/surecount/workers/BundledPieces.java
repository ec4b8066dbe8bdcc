package surecount.workers;

import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.java.typeutils.RowTypeInfo;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.functions.python.DataStreamPythonFunctionInfo;
import org.apache.flink.streaming.api.operators.python.process.AbstractExternalDataStreamPythonFunctionOperator;
import org.apache.flink.streaming.api.operators.python.process.ExternalPythonKeyedProcessOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.types.Row;
import surecount.base.Internals;
import surecount.batches.Batcher;

/**
 * PyFlink's operator for keyed process functions, which also ends a bundle after an element that {@code PieceGatherer}
 * marked as the last. So a flush takes one bundle, and waits for no timer.
 */
public final class BundledPieces<T> extends ExternalPythonKeyedProcessOperator<T> {

    private static final long serialVersionUID = 1L;

    /** Takes the same arguments as PyFlink's operator. */
    public BundledPieces(
            Configuration configuration,
            DataStreamPythonFunctionInfo function,
            RowTypeInfo input,
            TypeInformation<T> output) {
        super(configuration, function, input, output);
    }

    @Override
    public void open() throws Exception {
        Internals.require("bundles", getClass().getClassLoader());
        super.open();
    }

    @Override
    public void processElement(StreamRecord<Row> element) throws Exception {
        super.processElement(element);
        if (element.getTimestamp() == Batcher.LAST) {
            invokeFinishBundle();
        }
    }

    @Override
    public <O> AbstractExternalDataStreamPythonFunctionOperator<O> copy(
            DataStreamPythonFunctionInfo function, TypeInformation<O> output) {
        return new BundledPieces<>(config, function, (RowTypeInfo) getInputTypeInfo(), output);
    }
}
