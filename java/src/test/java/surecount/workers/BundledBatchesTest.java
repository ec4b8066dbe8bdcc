package surecount.workers;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.apache.flink.api.common.typeinfo.PrimitiveArrayTypeInfo;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.functions.python.DataStreamPythonFunction;
import org.apache.flink.streaming.api.functions.python.DataStreamPythonFunctionInfo;
import org.apache.flink.table.functions.python.PythonEnv;
import org.junit.jupiter.api.Test;

class BundledBatchesTest {

    /** PyFlink copies operators when it chains them. */
    @Test
    void aCopyEndsItsBundlesInTheSameWay() {
        var function = new DataStreamPythonFunctionInfo(
                new DataStreamPythonFunction(new byte[0], new PythonEnv(PythonEnv.ExecType.PROCESS)), 0);
        var operator = new BundledBatches<>(
                new Configuration(), function, PrimitiveArrayTypeInfo.BYTE_PRIMITIVE_ARRAY_TYPE_INFO, Types.INT);
        var copy = operator.copy(function, Types.STRING);
        assertEquals(BundledBatches.class, copy.getClass());
        assertEquals(Types.STRING, copy.getProducedType());
    }
}
