package surecount.records;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * Numbers the topics that sources find by a pattern. Record batches refer to their topic by a number.
 *
 * <p>The numbers are negative, since the listed topics of a job count up from 0. They hold in this JVM only, and are in
 * no state. A batch tells Python the names of those that it uses.
 */
public final class FoundTopics {

    private static final List<String> NAMES = new ArrayList<>();
    private static final Map<String, Integer> NUMBERS = new HashMap<>();

    private FoundTopics() {}

    public static synchronized int number(String topic) {
        return NUMBERS.computeIfAbsent(topic, name -> {
            NAMES.add(name);
            return -NAMES.size();
        });
    }

    public static synchronized String name(int number) {
        return NAMES.get(-number - 1);
    }

    /** Returns the names of the found topics of record batches, by ascending number, with blanks between them. */
    public static byte[] namesIn(ByteBuffer[] recordBatches) {
        return Arrays.stream(recordBatches)
                .mapToInt(recordBatch -> recordBatch.getInt(RecordBatchLayout.TOPIC_AT))
                .filter(number -> number < 0)
                .distinct()
                .sorted()
                .mapToObj(FoundTopics::name)
                .collect(Collectors.joining(" "))
                .getBytes(StandardCharsets.US_ASCII);
    }
}
