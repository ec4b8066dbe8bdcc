package surecount;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.nio.ByteBuffer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.errors.SerializationException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Headers;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.internals.RecordHeaders;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** {@code tests/job/test_large_records.py} tests it with Kafka's consumer and a broker. */
class PollLimitTest {

    private static final int MEGABYTE = 1 << 20;

    /** Reads a key or a value. Kafka has an instance for each. */
    private static byte[] read(Headers headers, int size) {
        return new PollLimit().deserialize("topic", headers, ByteBuffer.allocate(size));
    }

    @AfterEach
    void pollEnds() {
        new PollLimit().onConsume(ConsumerRecords.empty());
    }

    @Test
    void aPollEndsAtItsSizeLimitAndTheNextOneContinues() {
        for (int i = 0; i < 9; i++) {
            assertEquals(MEGABYTE, read(new RecordHeaders(), MEGABYTE).length);
        }
        for (int again = 0; again < 3; again++) {
            assertThrows(SerializationException.class, () -> read(new RecordHeaders(), 1));
        }
        pollEnds();
        assertEquals(1, read(new RecordHeaders(), 1).length);
    }

    @Test
    void theFirstRecordOfAPollMayBeOfAnySize() {
        assertEquals(17 * MEGABYTE, read(new RecordHeaders(), 17 * MEGABYTE).length);
        assertThrows(SerializationException.class, () -> read(new RecordHeaders(), 0));
    }

    @Test
    void keysAndHeadersCountTowardsTheLimit() {
        Headers headers = new RecordHeaders().add("none", null).add("h", new byte[4 * MEGABYTE]);
        read(headers, 4 * MEGABYTE);
        read(headers, 0);
        assertThrows(SerializationException.class, () -> read(new RecordHeaders(), 0));
    }

    @Test
    void aLargeKeyDoesNotRefuseTheValueOfItsRecord() {
        Headers headers = new RecordHeaders();
        read(headers, 9 * MEGABYTE);
        assertEquals(1, read(headers, 1).length);
    }

    @Test
    void headersOfARecordWithoutAValueCount() {
        read(new RecordHeaders().add("h", new byte[9 * MEGABYTE]), 1);
        assertThrows(SerializationException.class, () -> read(new RecordHeaders(), 1));
    }

    @Test
    void bytesAreReadUnchanged() {
        byte[] value = {1, 2, 3};
        ByteBuffer within = ByteBuffer.wrap(new byte[] {0, 1, 2, 3, 4}, 1, 3);
        assertArrayEquals(value, new PollLimit().deserialize("topic", new RecordHeaders(), within));
    }
}
