package surecount.records;

/** The special values in the rows that Python's decoding returns. {@code Decoded} describes the rows. */
public final class DecodedRows {

    /** In place of a bucket: the row has a block of rejected records. */
    public static final int REJECTS = -1;

    /** In place of a bucket: the row ends a batch. */
    public static final int END = -2;

    /** In place of an event time or a watermark: there is none yet. */
    public static final long NO_TIME = Long.MIN_VALUE;

    private DecodedRows() {}
}
