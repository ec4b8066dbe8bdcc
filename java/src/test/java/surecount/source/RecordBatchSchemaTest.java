package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static surecount.Testing.utf8;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.functions.util.ListCollector;
import org.junit.jupiter.api.Test;
import surecount.Testing;
import surecount.batches.ParsedRecordBatch;
import surecount.batches.RecordBatchEncoder;
import surecount.records.RecordBatchLayout;

class RecordBatchSchemaTest {

    private final List<byte[]> out = new ArrayList<>();
    private final RecordBatchSchema schema = new RecordBatchSchema(List.of("events", "others"));

    private void deserialize(String topic, byte[] value) throws IOException {
        schema.deserialize(Testing.record(topic, 7, 12, 0, null, value), new ListCollector<>(out));
    }

    private String refused(byte[] value) {
        return assertThrows(IOException.class, () -> deserialize("events", value)).getMessage();
    }

    @Test
    void aRecordBatchGetsTheIndexOfItsTopic() throws IOException {
        byte[] recordBatch = Testing.recordBatch(new RecordBatchEncoder(null, true, 100), utf8("a"));
        deserialize("others", recordBatch);
        deserialize("events", RecordBatchLayout.announcement(5, 7));
        assertEquals(List.of(1, 0), out.stream().map(one -> ParsedRecordBatch.of(one).topic()).toList());
        assertEquals("a", ParsedRecordBatch.of(out.get(0)).records().get(0).value());
        assertEquals(7, ParsedRecordBatch.of(out.get(1)).partition());
    }

    @Test
    void otherBytesAreRefusedAndShownInTheError() {
        String message = refused(utf8("{\"a\":1}" + " ".repeat(50)));
        assertTrue(message.startsWith("expected record batches, but got raw records"), message);
        assertTrue(message.endsWith("(events partition 7 offset 12: 57 bytes 7b 22 61 22 3a 31 7d 20)"), message);
        assertTrue(refused(null).endsWith("offset 12: null)"));
        assertTrue(refused(new byte[0]).endsWith("0 bytes)"));
        byte[] other = RecordBatchLayout.announcement(0, 0);
        other[4] = 3;
        assertTrue(refused(other).startsWith("expected record batches of layout 7, but got layout 3"));
        assertTrue(out.isEmpty());
    }

    @Test
    void aRecordBatchOfAnUnknownTopicIsRefused() {
        assertThrows(IllegalStateException.class, () -> deserialize("old", RecordBatchLayout.announcement(0, 0)));
    }
}
