package surecount.base;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;

/** A growing byte buffer, reused for each record batch. Numbers are little-endian. */
public final class Bytes {

    private static final VarHandle INTS = MethodHandles.byteArrayViewVarHandle(int[].class, ByteOrder.LITTLE_ENDIAN);
    private static final VarHandle LONGS = MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.LITTLE_ENDIAN);

    private byte[] data = new byte[1024];
    private int length;

    public void clear() {
        length = 0;
    }

    public int length() {
        return length;
    }

    /** Returns the array, with space for more bytes after the current length. Call {@link #setLength} after writing. */
    public byte[] room(int more) {
        if (more > data.length - length) {
            grow(Math.addExact(length, more));
        }
        return data;
    }

    private void grow(int needed) {
        data = Arrays.copyOf(data, Math.max(needed, (int) Math.min(2L * data.length, Integer.MAX_VALUE - 8)));
    }

    public void setLength(int length) {
        this.length = length;
    }

    public void put(byte[] bytes) {
        put(bytes, 0, bytes.length);
    }

    public void put(byte[] bytes, int first, int count) {
        System.arraycopy(bytes, first, room(count), length, count);
        length += count;
    }

    public void putInt(int number) {
        INTS.set(room(Integer.BYTES), length, number);
        length += Integer.BYTES;
    }

    public void putLong(long number) {
        LONGS.set(room(Long.BYTES), length, number);
        length += Long.BYTES;
    }

    public void copyTo(ByteBuffer to) {
        to.put(data, 0, length);
    }
}
