package surecount.batches;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static surecount.Testing.shown;
import static surecount.Testing.utf8;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import org.junit.jupiter.api.Test;
import surecount.Testing;
import surecount.outputs.Outgoing;
import surecount.records.ReservedHeaders;

class WithheldTest {

    private final WholeValues wholes = new WholeValues();

    private static ConsumerRecord<byte[], byte[]> record(String key) {
        return Testing.record(
                "events", 0, 7, 9, utf8(key), utf8("value"), "ä", utf8("1"), "ä", null, "surecount.x", utf8("2"));
    }

    /** Keeps the record batch as {@link Batcher} does, and returns a reject of all that Python gets. */
    private byte[][] rejected(Withheld withheld, int maxValueBytes) {
        wholes.put(0, new byte[][] {new RecordBatchEncoder(null, true, maxValueBytes).encode(withheld).value()});
        ConsumerRecord<byte[], byte[]> sent = withheld.remainder();
        List<byte[]> parts = new ArrayList<>(Arrays.asList(null, sent.key(), sent.value()));
        for (Header header : sent.headers()) {
            parts.addAll(Arrays.asList(utf8(header.key()), header.value()));
        }
        parts.addAll(List.of(utf8("surecount.reason"), utf8("why")));
        return parts.toArray(new byte[0][]);
    }

    private List<Object> restored(byte[][] reject) {
        return shown(Withheld.restore(reject, wholes::endingWith));
    }

    private static List<String> names(Withheld withheld) {
        return Arrays.stream(withheld.remainder().headers().toArray()).map(Header::key).toList();
    }

    @Test
    void pythonGetsOnlyTheReceiptAndTrustedHeaders() {
        assertNull(new Withheld(record("key"), false).remainder().key());
        assertEquals(List.of(ReservedHeaders.WITHHELD, "surecount.x"), names(new Withheld(record("key"), false)));
        assertEquals(List.of(ReservedHeaders.WITHHELD), names(new Withheld(record("key"), true)));
    }

    @Test
    void eachRejectGetsItsOwnKeyAndHeadersBack() {
        byte[][] first = rejected(new Withheld(record("key"), false), 100);
        byte[][] second = rejected(new Withheld(record(null), true), 100);
        assertEquals(
                Arrays.asList(
                        null, null, "value", "ä", "1", "ä", null, "producer.surecount.x", "2", "surecount.reason", "why"),
                restored(second));
        assertEquals(
                Arrays.asList(null, "key", "value", "ä", "1", "ä", null, "surecount.x", "2", "surecount.reason", "why"),
                restored(first));
    }

    @Test
    void aValueThatStaysInTheJvmIsFoundAsWell() {
        byte[][] reject = rejected(new Withheld(record("key"), false), 1);
        assertEquals("value", Testing.text(wholes.value(0, 0, 0, 5)));
        assertEquals("key", restored(reject).get(Outgoing.KEY));
    }

    @Test
    void aRejectWithoutAValidReceiptStaysAsItIs() {
        rejected(new Withheld(record("key"), false), 100);
        for (byte[] receipt : Arrays.asList(null, new byte[0], new byte[20], new byte[1_000])) {
            byte[][] forged = {null, null, null, utf8(ReservedHeaders.WITHHELD), receipt};
            assertSame(forged, Withheld.restore(forged, wholes::endingWith));
        }
        byte[][] bare = {null, null, null};
        assertSame(bare, Withheld.restore(bare, wholes::endingWith));
    }
}
