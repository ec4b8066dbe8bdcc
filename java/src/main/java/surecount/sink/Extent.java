package surecount.sink;

import java.io.DataInput;
import java.io.DataOutput;
import java.io.IOException;
import java.util.Map;
import java.util.SortedMap;
import java.util.TreeMap;

/** Where the records of a transaction are in its topic, and how many. A copy is whole if it has as many. */
final class Extent {

    /** The records in one partition. Those of other producers may be among the offsets from first to last. */
    static final class Span {
        long first = Long.MAX_VALUE;
        long last = -1;
        long records;
    }

    private final SortedMap<Integer, Span> spans = new TreeMap<>();

    /** Adds {@code records} with offsets from {@code first} to {@code last}. */
    void add(int partition, long first, long last, long records) {
        Span span = spans.computeIfAbsent(partition, unseen -> new Span());
        span.first = Math.min(span.first, first);
        span.last = Math.max(span.last, last);
        span.records += records;
    }

    /** Returns the span of each partition. */
    Map<Integer, Span> spans() {
        return spans;
    }

    long records() {
        return spans.values().stream().mapToLong(span -> span.records).sum();
    }

    void write(DataOutput out) throws IOException {
        out.writeInt(spans.size());
        for (var entry : spans.entrySet()) {
            out.writeInt(entry.getKey());
            out.writeLong(entry.getValue().first);
            out.writeLong(entry.getValue().last);
            out.writeLong(entry.getValue().records);
        }
    }

    static Extent read(DataInput in) throws IOException {
        Extent extent = new Extent();
        for (int left = in.readInt(); left > 0; left--) {
            extent.add(in.readInt(), in.readLong(), in.readLong(), in.readLong());
        }
        return extent;
    }
}
