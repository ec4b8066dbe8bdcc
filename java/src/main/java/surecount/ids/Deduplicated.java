package surecount.ids;

import org.apache.flink.api.common.typeinfo.PrimitiveArrayTypeInfo;
import org.apache.flink.streaming.api.functions.ProcessFunction;
import org.apache.flink.types.Row;
import org.apache.flink.util.Collector;
import org.apache.flink.util.OutputTag;
import surecount.outputs.Outgoing;
import surecount.records.DecodedRows;

/** Routes the rows of inline deduplication: partials for a bucket, blocks of rejects, and {@link DroppedOffsets}. */
public final class Deduplicated extends ProcessFunction<Row, Row> {

    private static final long serialVersionUID = 1L;

    public static final OutputTag<byte[]> DROPPED =
            new OutputTag<>("dropped", PrimitiveArrayTypeInfo.BYTE_PRIMITIVE_ARRAY_TYPE_INFO);

    @Override
    public void processElement(Row row, Context context, Collector<Row> out) {
        int number = (Integer) row.getField(0);
        if (number >= 0) {
            out.collect(row);
        } else if (number == DecodedRows.REJECTS) {
            Outgoing.rejects((byte[]) row.getField(1), null, reject -> context.output(Outgoing.REJECTS, reject));
        } else {
            context.output(DROPPED, (byte[]) row.getField(1));
        }
    }
}
