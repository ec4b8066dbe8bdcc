package surecount.json;

import java.util.Arrays;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import surecount.base.Bytes;

/**
 * Validates a JSON object and finds the members that the pipeline uses, in one pass.
 *
 * <p>For each node of {@link UsedPaths} it writes a <i>token</i>: an int32 with the length of its text times 16 plus its
 * kind, and the text. Numbers have their text as it is, strings without quotes and escapes. {@code
 * surecount/engine/fields/tokens.py} reads tokens, and Python decides what they mean.
 *
 * <p>It gives no reasons. A value that is not an object by the rules of docs/contracts/records.md, or that has a
 * used member twice, gets the kind {@link #UNREAD} for its root. Python then reads that value itself.
 *
 * <p>Methods that read take a position, and return the position after what they read, or {@link #INVALID}.
 */
public final class JsonScanner implements RecordScanner {

    static final int MISSING = 0;
    static final int NULL = 1;
    static final int FALSE = 2;
    static final int TRUE = 3;
    static final int INTEGER = 4;
    static final int NUMBER = 5;
    static final int STRING = 6;
    static final int OBJECT = 7;
    static final int ARRAY = 8;
    static final int UNREAD = 9;

    static final int KIND_BITS = 4;

    private static final int INVALID = JsonStrings.INVALID;
    private static final int MAX_DEPTH = 200;
    private static final byte[] BYTE_ORDER_MARK = {(byte) 0xEF, (byte) 0xBB, (byte) 0xBF};

    private final UsedPaths[] nodes;
    private final boolean skipsByteOrderMark;
    private final int prefixBytes;
    private final JsonStrings strings = new JsonStrings();
    private final Bytes name = new Bytes();

    /** For each node: its kind, where its text begins and ends, and whether that has escapes. */
    private final int[] kinds;

    private final int[] firsts;
    private final int[] lasts;
    private final boolean[] areEscaped;

    private boolean isInteger;

    JsonScanner(String paths, boolean skipsByteOrderMark) {
        this(paths, skipsByteOrderMark, 0);
    }

    /** {@code paths} is the text that {@link UsedPaths#parse} reads. The JSON begins after {@code prefixBytes}. */
    public JsonScanner(String paths, boolean skipsByteOrderMark, int prefixBytes) {
        this.prefixBytes = prefixBytes;
        nodes = UsedPaths.parse(paths);
        kinds = new int[nodes.length];
        firsts = new int[nodes.length];
        lasts = new int[nodes.length];
        areEscaped = new boolean[nodes.length];
        this.skipsByteOrderMark = skipsByteOrderMark;
    }

    @Override
    public boolean scan(byte[] value, Header[] headers, Bytes entries, Bytes texts) {
        boolean isRead = value != null && read(value, 0);
        if (!isRead) {
            Arrays.fill(kinds, MISSING);
            kinds[0] = UNREAD;
        }
        for (int node = 0; node < kinds.length; node++) {
            put(node, value, entries, texts);
        }
        return isRead;
    }

    /** Returns the kind of a node's token after {@link #read}. */
    int kind(int node) {
        return kinds[node];
    }

    /** Appends the token of a node, given the bytes that were read last. */
    void put(int node, byte[] json, Bytes entries, Bytes texts) {
        int kind = kinds[node];
        int before = texts.length();
        if (kind == STRING && areEscaped[node]) {
            JsonStrings.unescape(json, firsts[node], lasts[node], texts);
        } else if (kind >= INTEGER && kind <= STRING) {
            texts.put(json, firsts[node], lasts[node] - firsts[node]);
        }
        entries.putInt((texts.length() - before) << KIND_BITS | kind);
    }

    /** Returns the content of a node that is a string, given the bytes that were read last. */
    byte[] text(int node, byte[] json) {
        if (!areEscaped[node]) {
            return Arrays.copyOfRange(json, firsts[node], lasts[node]);
        }
        name.clear();
        JsonStrings.unescape(json, firsts[node], lasts[node], name);
        return Arrays.copyOf(name.room(0), name.length());
    }

    /** Returns the kind of a text without quotes: that of a number if it is one in JSON, else {@link #STRING}. */
    int kindOfBare(byte[] text) {
        if (number(text, 0) != text.length) {
            return STRING;
        }
        return isInteger ? INTEGER : NUMBER;
    }

    /** Notes the tokens of a JSON object that stands for the node {@code root}. Returns false if it is not accepted. */
    boolean read(byte[] json, int root) {
        Arrays.fill(kinds, MISSING);
        int marked = prefixBytes + BYTE_ORDER_MARK.length;
        boolean isMarked = skipsByteOrderMark
                && json.length >= marked
                && Arrays.equals(json, prefixBytes, marked, BYTE_ORDER_MARK, 0, BYTE_ORDER_MARK.length);
        int at = blanks(json, isMarked ? marked : prefixBytes);
        if (peek(json, at) != '{') {
            return false;
        }
        kinds[root] = OBJECT;
        at = items(json, at, nodes[root], 1);
        return at != INVALID && blanks(json, at) == json.length;
    }

    /**
     * Reads an object or an array, which is the {@code depth}th that is open. {@code parent} is its node, or null if
     * nothing in it is used.
     *
     * <p>It is one method, with no calls but to small ones, so that the JVM compiles it once and early.
     */
    private int items(byte[] json, int at, UsedPaths parent, int depth) {
        if (depth > MAX_DEPTH) {
            return INVALID;
        }
        boolean areNamed = json[at] == '{';
        int end = areNamed ? '}' : ']';
        at = blanks(json, at + 1);
        if (peek(json, at) == end) {
            return at + 1;
        }
        for (int index = 0; ; index++) {
            UsedPaths node = null;
            if (areNamed) {
                int last = peek(json, at) == '"' ? strings.end(json, at + 1) : INVALID;
                if (last == INVALID) {
                    return INVALID;
                }
                if (parent != null) {
                    node = strings.isEscaped() ? escapedMember(parent, json, at + 1, last) : parent.member(json, at + 1, last);
                }
                at = blanks(json, last + 1);
                if (peek(json, at) != ':') {
                    return INVALID;
                }
                at = blanks(json, at + 1);
            } else if (parent != null) {
                node = parent.item(index);
            }
            int first = at;
            int lead = peek(json, at);
            int kind;
            if (lead == '"') {
                kind = STRING;
                at = strings.end(json, at + 1);
                at += at == INVALID ? 0 : 1;
            } else if (lead == '{' || lead == '[') {
                kind = lead == '{' ? OBJECT : ARRAY;
                at = items(json, at, node, depth + 1);
            } else if (lead <= '9') {
                at = number(json, at);
                kind = isInteger ? INTEGER : NUMBER;
            } else {
                kind = lead == 't' ? TRUE : lead == 'f' ? FALSE : NULL;
                at = word(json, at, kind == TRUE ? "true" : kind == FALSE ? "false" : "null");
            }
            if (at == INVALID || node != null && !keep(node.number, kind, first, at)) {
                return INVALID;
            }
            at = blanks(json, at);
            int next = peek(json, at);
            if (next != ',') {
                return next == end ? at + 1 : INVALID;
            }
            at = blanks(json, at + 1);
        }
    }

    private UsedPaths escapedMember(UsedPaths parent, byte[] json, int first, int last) {
        name.clear();
        JsonStrings.unescape(json, first, last, name);
        return parent.member(name.room(0), 0, name.length());
    }

    /** Notes the token of a node. Returns false if it has one already. */
    private boolean keep(int node, int kind, int first, int last) {
        boolean isNew = kinds[node] == MISSING;
        int quote = kind == STRING ? 1 : 0;
        kinds[node] = kind;
        firsts[node] = first + quote;
        lasts[node] = last - quote;
        areEscaped[node] = strings.isEscaped();
        return isNew;
    }

    private int number(byte[] json, int at) {
        at += peek(json, at) == '-' ? 1 : 0;
        at = peek(json, at) == '0' ? at + 1 : digits(json, at);
        isInteger = true;
        if (at != INVALID && peek(json, at) == '.') {
            isInteger = false;
            at = digits(json, at + 1);
        }
        if (at != INVALID && (peek(json, at) | 0x20) == 'e') {
            isInteger = false;
            int sign = peek(json, at + 1);
            at = digits(json, at + (sign == '+' || sign == '-' ? 2 : 1));
        }
        return at;
    }

    private static int digits(byte[] json, int first) {
        int at = first;
        while (at < json.length && (char) (json[at] - '0') <= 9) {
            at++;
        }
        return at > first ? at : INVALID;
    }

    private static int word(byte[] json, int at, String word) {
        for (int i = 0; i < word.length(); i++) {
            if (peek(json, at + i) != word.charAt(i)) {
                return INVALID;
            }
        }
        return at + word.length();
    }

    private static int blanks(byte[] json, int at) {
        return at < json.length && json[at] > ' ' ? at : moreBlanks(json, at);
    }

    private static int moreBlanks(byte[] json, int at) {
        while (at < json.length && (json[at] == ' ' || json[at] == '\n' || json[at] == '\r' || json[at] == '\t')) {
            at++;
        }
        return at;
    }

    /** Returns the byte at a position, or -1 at the end. */
    private static int peek(byte[] json, int at) {
        return at < json.length ? json[at] : -1;
    }
}
