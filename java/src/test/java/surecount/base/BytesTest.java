package surecount.base;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Random;
import org.junit.jupiter.api.Test;

class BytesTest {

    @Test
    void growingKeepsTheContent() {
        Bytes bytes = new Bytes();
        bytes.putInt(-1);
        bytes.clear();
        ByteBuffer expected = ByteBuffer.allocate(1 << 20).order(ByteOrder.LITTLE_ENDIAN);
        for (int size : new int[] {0, 1_019, 1, 100_000}) {
            byte[] more = new byte[size];
            new Random(size).nextBytes(more);
            bytes.put(more);
            bytes.putInt(size);
            expected.put(more).putInt(size);
        }
        ByteBuffer found = ByteBuffer.allocate(bytes.length());
        bytes.copyTo(found);
        assertEquals(expected.flip(), found.flip());
    }

    @Test
    void aLengthNeverWraps() {
        Bytes bytes = new Bytes();
        bytes.putInt(1);
        assertThrows(ArithmeticException.class, () -> bytes.room(Integer.MAX_VALUE));
    }
}
