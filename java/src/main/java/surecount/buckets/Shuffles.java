package surecount.buckets;

import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.datastream.DataStreamUtils;
import org.apache.flink.streaming.api.datastream.KeyedStream;
import org.apache.flink.types.Row;

/** The two halves of Flink's {@code keyBy}, so that an operator without keyed state can come between them. */
public final class Shuffles {

    private Shuffles() {}

    /** Sends each row to the subtask of its key. On a keyed stream, the next operator would open a RocksDB. */
    public static DataStream<Row> by(DataStream<Row> rows, KeySelector<Row, Row> key, TypeInformation<Row> keyType) {
        return new DataStream<>(rows.getExecutionEnvironment(), rows.keyBy(key, keyType).getTransformation());
    }

    /** Gives the next operator keyed state. Each row must be in the subtask of its key already. */
    public static KeyedStream<Row, Row> inPlace(
            DataStream<Row> rows, KeySelector<Row, Row> key, TypeInformation<Row> keyType) {
        return DataStreamUtils.reinterpretAsKeyedStream(rows, key, keyType);
    }
}
