package surecount.records;

/**
 * Renames a producer's headers whose names begin with {@code surecount.}, which is reserved for surecount's own.
 *
 * <p>{@code surecount.x} becomes {@code producer.surecount.x}, and that becomes {@code producer.producer.surecount.x}.
 * So names stay distinct, and {@code surecount/model/headers.py} can restore them.
 */
public final class ReservedHeaders {

    private static final String PREFIX = "producer.";
    public static final String RESERVED = "surecount.";

    /** Stands for a record's key and headers, which have stayed in the JVM ({@code Withheld}). */
    public static final String WITHHELD = RESERVED + "withheld";

    private ReservedHeaders() {}

    public static String name(String name) {
        return isReserved(name) ? PREFIX + name : name;
    }

    private static boolean isReserved(String name) {
        int at = 0;
        while (name.startsWith(PREFIX, at)) {
            at += PREFIX.length();
        }
        return name.startsWith(RESERVED, at);
    }
}
