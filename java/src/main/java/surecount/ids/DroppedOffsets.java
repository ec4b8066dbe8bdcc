package surecount.ids;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.Comparator;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.function.Consumer;
import surecount.records.DecodedRows;
import surecount.records.RecordBatchLayout;

/**
 * The offsets that inline deduplication has read and dropped since the last checkpoint, with two bits for each.
 *
 * <p>It gets the entries of {@code surecount/engine/dedup/id_outcomes.py} in any order, and writes the records of
 * {@code docs/contracts/dropped.md}. The records of a checkpoint name every partition of the run, so that readers can
 * bisect.
 */
final class DroppedOffsets {

    static final int VERSION = 1;

    /** A record ends with the entry that passes this size. */
    static final int RECORD_BYTES = 16 << 10;

    private static final int CHUNK = 4096;
    private static final String[] OUTCOMES = {null, "duplicates", "differing", "too_old"};

    private record Partition(String topic, int number) {}

    private static final class Range {
        private long from = Long.MAX_VALUE;
        private long to = Long.MIN_VALUE;
        private final TreeMap<Long, BitSet> chunks = new TreeMap<>();
    }

    private final String run;
    private final Map<Partition, Range> ranges =
            new TreeMap<>(Comparator.comparing(Partition::topic).thenComparing(Partition::number));
    private long watermark = DecodedRows.NO_TIME;

    DroppedOffsets(String run) {
        this.run = run;
    }

    /** Returns version, run and watermark, and then each topic and partition with its next offset. */
    String state() {
        StringBuilder state = new StringBuilder(VERSION + " " + run + " " + watermark);
        ranges.forEach((at, range) -> state.append(" " + at.topic + " " + at.number + " " + range.to));
        return state.toString();
    }

    /** Another run may have read other topics, or other records at the same offsets. Only its watermark holds. */
    void restore(String state) {
        String[] words = state.split(" ");
        if (Integer.parseInt(words[0]) != VERSION) {
            throw new IllegalStateException("the list of dropped records has version " + words[0] + ", not " + VERSION);
        }
        watermark = Long.parseLong(words[2]);
        for (int i = 3; i < words.length && words[1].equals(run); i += 3) {
            Range range = of(words[i], Integer.parseInt(words[i + 1]));
            range.from = Long.parseLong(words[i + 2]);
            range.to = range.from;
        }
    }

    private Range of(String topic, int partition) {
        return ranges.computeIfAbsent(new Partition(topic, partition), any -> new Range());
    }

    void add(byte[] entries) {
        ByteBuffer from = RecordBatchLayout.view(entries);
        watermark = Math.max(watermark, from.getLong());
        while (from.hasRemaining()) {
            byte[] topic = new byte[from.getInt()];
            int partition = from.getInt();
            int outcome = from.getInt();
            int count = from.getInt();
            from.get(topic);
            Range range = of(new String(topic, UTF_8), partition);
            if (outcome == 0) {
                range.from = Math.min(range.from, from.getLong());
                range.to = Math.max(range.to, from.getLong());
                continue;
            }
            for (int i = 0; i < count; i++) {
                long offset = from.getLong();
                BitSet chunk = range.chunks.computeIfAbsent(offset / CHUNK, any -> new BitSet());
                chunk.set(2 * (int) (offset % CHUNK), (outcome & 1) != 0);
                chunk.set(2 * (int) (offset % CHUNK) + 1, (outcome & 2) != 0);
            }
        }
    }

    /** Writes what has come since the last call, if a record was read. */
    void write(Consumer<String> to) {
        if (ranges.values().stream().noneMatch(range -> range.from < range.to)) {
            return;
        }
        StringJoiner entries = new StringJoiner(",");
        for (var partition : ranges.entrySet()) {
            do {
                if (entries.length() >= RECORD_BYTES) {
                    to.accept(record(entries, false));
                    entries = new StringJoiner(",");
                }
                entries.add(takeEntry(partition.getKey(), partition.getValue()));
            } while (!partition.getValue().chunks.isEmpty());
        }
        to.accept(record(entries, true));
    }

    private String record(StringJoiner entries, boolean isLast) {
        return "{\"v\":" + VERSION + ",\"run\":\"" + run + "\",\"watermark\":"
                + (watermark == DecodedRows.NO_TIME ? "null" : Long.toString(watermark))
                + ",\"last\":" + isLast + ",\"ranges\":[" + entries + "]}";
    }

    /** Removes the beginning of a range, and returns it as JSON. The name of a topic needs no escapes. */
    private static String takeEntry(Partition partition, Range range) {
        StringBuilder[] steps = {null, new StringBuilder(), new StringBuilder(), new StringBuilder()};
        long[] last = {0, range.from, range.from, range.from};
        while (!range.chunks.isEmpty() && steps[1].length() + steps[2].length() + steps[3].length() < RECORD_BYTES) {
            var chunk = range.chunks.pollFirstEntry();
            BitSet bits = chunk.getValue();
            for (int bit = bits.nextSetBit(0); bit >= 0; bit = bits.nextSetBit((bit | 1) + 1)) {
                int outcome = (bits.get(bit & ~1) ? 1 : 0) + (bits.get(bit | 1) ? 2 : 0);
                long offset = chunk.getKey() * CHUNK + bit / 2;
                steps[outcome].append(',').append(offset - last[outcome]);
                last[outcome] = offset;
            }
        }
        long end = range.chunks.isEmpty() ? range.to : range.chunks.firstKey() * CHUNK;
        StringBuilder entry = new StringBuilder("{\"topic\":\"" + partition.topic + "\",\"partition\":"
                + partition.number + ",\"from\":" + range.from + ",\"to\":" + end);
        for (int outcome = 1; outcome < OUTCOMES.length; outcome++) {
            if (steps[outcome].length() > 0) {
                entry.append(",\"" + OUTCOMES[outcome] + "\":[").append(steps[outcome].substring(1)).append(']');
            }
        }
        range.from = end;
        return entry.append('}').toString();
    }
}
