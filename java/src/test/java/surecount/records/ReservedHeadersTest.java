package surecount.records;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.Test;

class ReservedHeadersTest {

    @Test
    void reservedNamesAreRenamedAndStayDistinct() {
        assertEquals("producer.surecount.x", ReservedHeaders.name("surecount.x"));
        assertEquals("producer.producer.surecount.x", ReservedHeaders.name("producer.surecount.x"));
    }

    @Test
    void otherNamesStay() {
        for (String name : List.of("", "surecount", "producer.", "producer.x", "x.surecount.x", "Surecount.x")) {
            assertEquals(name, ReservedHeaders.name(name));
        }
    }
}
