package surecount.json;

import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import surecount.base.Bytes;

/** Finds the tokens of the fields that a pipeline uses in a record. {@link JsonScanner} describes tokens. */
public interface RecordScanner {

    /** Appends the tokens of a record, whose value may be null. Returns false if it is {@link JsonScanner#UNREAD}. */
    boolean scan(byte[] value, Header[] headers, Bytes entries, Bytes texts);
}
