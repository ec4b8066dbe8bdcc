package surecount.ids;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import surecount.records.RecordBatchLayout;

class DroppedOffsetsTest {

    private static byte[] entry(int partition, int outcome, long... offsets) {
        ByteBuffer entry = RecordBatchLayout.buffer(25 + 8 * offsets.length).putLong(77);
        entry.putInt(1).putInt(partition).putInt(outcome).putInt(offsets.length).put((byte) 't');
        LongStream.of(offsets).forEach(entry::putLong);
        return entry.array();
    }

    private static List<String> written(DroppedOffsets offsets) {
        List<String> records = new ArrayList<>();
        offsets.write(record -> records.add(record.replace("\"", "")));
        return records;
    }

    @Test
    void rangesContinueWithinARunOnly() {
        DroppedOffsets first = new DroppedOffsets("a");
        List.of(entry(0, 1, 5000, 12), entry(0, 0, 10, 6000), entry(0, 3, 10), entry(0, 2, 11)).forEach(first::add);
        assertEquals(
                List.of("{v:1,run:a,watermark:77,last:true,ranges:[{topic:t,partition:0,from:10,to:6000,"
                        + "duplicates:[2,4988],differing:[1],too_old:[0]}]}"),
                written(first));
        assertEquals(List.of(), written(first));

        for (String run : List.of("a", "b")) {
            DroppedOffsets restored = new DroppedOffsets(run);
            restored.restore(first.state());
            restored.add(entry(1, 0, 0, 1));
            assertEquals(run.equals("a"), written(restored).get(0).contains("partition:0,from:6000,to:6000}"));
        }
    }

    @Test
    void aLargeListIsCutWithoutAGap() {
        DroppedOffsets offsets = new DroppedOffsets("a");
        long[] dropped = LongStream.range(0, 100_000).map(number -> (1L << 40) + 3 * number).toArray();
        offsets.add(entry(0, 1, dropped));
        offsets.add(entry(0, 0, 5, 1L << 41));

        List<String> records = written(offsets);

        long next = 5;
        int seen = 0;
        for (String record : records) {
            assertTrue(record.length() < 60 << 10);
            Matcher range = Pattern.compile("from:(\\d+),to:(\\d+),duplicates:\\[([^]]*)]").matcher(record);
            while (range.find()) {
                long offset = Long.parseLong(range.group(1));
                assertEquals(next, offset);
                next = Long.parseLong(range.group(2));
                for (String step : range.group(3).split(",")) {
                    offset += Long.parseLong(step);
                    assertEquals(dropped[seen++], offset);
                    assertTrue(offset < next);
                }
            }
            assertEquals(seen == dropped.length, record.contains("last:true"));
        }
        assertEquals(1L << 41, next);
    }
}
