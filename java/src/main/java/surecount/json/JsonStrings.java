package surecount.json;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;
import surecount.base.Bytes;

/** Validates JSON strings and removes their escapes. Invalid UTF-8 and lone surrogates are invalid. */
final class JsonStrings {

    static final int INVALID = -1;

    private static final VarHandle WORDS = MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.LITTLE_ENDIAN);
    private static final long ONES = 0x0101010101010101L;
    private static final long HIGH_BITS = 0x80 * ONES;
    private static final long QUOTES = '"' * ONES;
    private static final long BACKSLASHES = '\\' * ONES;
    private static final long BLANKS = ' ' * ONES;

    private static final String ESCAPES = "\"\\/bfnrt";
    private static final String ESCAPED = "\"\\/\b\f\n\r\t";
    private static final int UNIT_BYTES = 6;

    private boolean isEscaped;

    /** Whether the string that {@link #end} read last has escapes. */
    boolean isEscaped() {
        return isEscaped;
    }

    /** Returns the position of the closing quote of a string whose content begins at {@code at}, or {@link #INVALID}. */
    int end(byte[] json, int at) {
        isEscaped = false;
        at = skipPlain(json, at);
        return at < json.length && json[at] == '"' ? at : unusualEnd(json, at);
    }

    private int unusualEnd(byte[] json, int at) {
        while (at != INVALID && at < json.length) {
            int found = json[at];
            if (found == '"') {
                return at;
            }
            if (found == '\\') {
                isEscaped = true;
                at = escape(json, at);
            } else if (found < 0) {
                at = character(json, at);
            } else {
                at = found < ' ' ? INVALID : skipPlain(json, at);
            }
        }
        return INVALID;
    }

    /** Skips to the next quote, backslash, control character or byte outside ASCII. */
    private static int skipPlain(byte[] json, int at) {
        while (at <= json.length - Long.BYTES) {
            long word = (long) WORDS.get(json, at);
            // For an ASCII byte, the subtraction sets the high bit if the byte is the one searched for, or a control
            // character. A borrow may set higher bytes wrongly, but the lowest one is right.
            long odd = (word | (word ^ QUOTES) - ONES | (word ^ BACKSLASHES) - ONES | word - BLANKS) & HIGH_BITS;
            if (odd != 0) {
                return at + (Long.numberOfTrailingZeros(odd) >>> 3);
            }
            at += Long.BYTES;
        }
        while (at < json.length && json[at] >= ' ' && json[at] != '"' && json[at] != '\\') {
            at++;
        }
        return at;
    }

    private static int escape(byte[] json, int at) {
        if (at + 1 < json.length && ESCAPES.indexOf(json[at + 1]) >= 0) {
            return at + 2;
        }
        int unit = unit(json, at);
        if (unit == INVALID || Character.isLowSurrogate((char) unit)) {
            return INVALID;
        }
        if (!Character.isHighSurrogate((char) unit)) {
            return at + UNIT_BYTES;
        }
        return Character.isLowSurrogate((char) unit(json, at + UNIT_BYTES)) ? at + 2 * UNIT_BYTES : INVALID;
    }

    /** Returns the UTF-16 code unit of an escape with four hexadecimal digits, or {@link #INVALID}. */
    private static int unit(byte[] json, int at) {
        if (at > json.length - UNIT_BYTES || json[at] != '\\' || json[at + 1] != 'u') {
            return INVALID;
        }
        int unit = 0;
        for (int i = 2; i < UNIT_BYTES; i++) {
            int digit = json[at + i] < 0 ? -1 : Character.digit(json[at + i], 16);
            if (digit < 0) {
                return INVALID;
            }
            unit = unit << 4 | digit;
        }
        return unit;
    }

    /** Reads a character outside ASCII. Table 3-7 of the Unicode standard lists the valid bytes. */
    private static int character(byte[] json, int at) {
        int lead = json[at] & 0xFF;
        int further = lead < 0xC2 || lead > 0xF4 ? 0 : lead < 0xE0 ? 1 : lead < 0xF0 ? 2 : 3;
        if (further == 0 || at + further >= json.length) {
            return INVALID;
        }
        int low = lead == 0xE0 ? 0xA0 : lead == 0xF0 ? 0x90 : 0x80;
        int high = lead == 0xED ? 0x9F : lead == 0xF4 ? 0x8F : 0xBF;
        for (int i = 1; i <= further; i++) {
            int found = json[at + i] & 0xFF;
            if (found < low || found > high) {
                return INVALID;
            }
            low = 0x80;
            high = 0xBF;
        }
        return at + 1 + further;
    }

    /** Appends the content of a valid string, from {@code at} to before {@code last}, as UTF-8 without escapes. */
    static void unescape(byte[] json, int at, int last, Bytes to) {
        byte[] out = to.room(last - at); // no escape is shorter than its character
        int length = to.length();
        while (at < last) {
            if (json[at] != '\\') {
                out[length++] = json[at++];
            } else if (json[at + 1] != 'u') {
                out[length++] = (byte) ESCAPED.charAt(ESCAPES.indexOf(json[at + 1]));
                at += 2;
            } else {
                int point = unit(json, at);
                at += UNIT_BYTES;
                if (Character.isHighSurrogate((char) point)) {
                    point = Character.toCodePoint((char) point, (char) unit(json, at));
                    at += UNIT_BYTES;
                }
                length = putUtf8(point, out, length);
            }
        }
        to.setLength(length);
    }

    private static int putUtf8(int point, byte[] out, int at) {
        int further = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
        out[at++] = (byte) (further == 0 ? point : 0xFF80 >> further | point >> 6 * further);
        for (int i = further - 1; i >= 0; i--) {
            out[at++] = (byte) (0x80 | point >> 6 * i & 0x3F);
        }
        return at;
    }
}
