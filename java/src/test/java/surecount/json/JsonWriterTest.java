package surecount.json;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.math.BigDecimal;
import java.sql.Timestamp;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;
import org.junit.jupiter.api.Test;

class JsonWriterTest {

    private static final TypeInformation<Row> NAMED = Types.ROW_NAMED(new String[] {"a"}, Types.INT);

    private static String json(Object value, TypeInformation<?> type) {
        return new String(new JsonWriter().bytes(value, type), UTF_8);
    }

    @Test
    void rowsHaveTheNamesOfTheirTypeOrTheirOwn() {
        Row withNames = Row.withNames();
        withNames.setField("b", 2);
        assertEquals("{\"b\":2}", json(withNames, null));
        assertEquals("{\"f0\":1}", json(Row.of(1), null));
        assertEquals(
                "{\"k\":[{\"a\":1},{\"a\":null}]}",
                json(Map.of("k", List.of(Row.of(1), new Row(1))), Types.MAP(Types.STRING, Types.LIST(NAMED))));
    }

    @Test
    void valuesKeepTheirDigitsAndCharacters() {
        assertEquals("{\"f0\":100,\"f1\":[NaN]}", json(Tuple2.of(new BigDecimal("1E+2"), new double[] {Double.NaN}), null));
        assertEquals("\"\\\"\\u000a\\ud800\"", json("\"\n\ud800", null));
        assertEquals("\"2026-01-01T00:00:00\"", json(Timestamp.valueOf("2026-01-01 00:00:00"), null));
        assertEquals("[{},[]]", json(List.of(Map.of(), List.of()), null));
    }

    @Test
    void aChangeOfAnEarlierRowIsNotJson() {
        assertEquals("-D{\"a\":1}", json(Row.ofKind(RowKind.DELETE, 1), NAMED));
    }
}
