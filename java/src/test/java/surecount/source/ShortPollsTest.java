package surecount.source;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;

class ShortPollsTest {

    @Test
    void pollsAreShortUntilTheGroupHasEachOffsetThatWasReached() {
        TopicPartition first = new TopicPartition("t", 0);
        TopicPartition second = new TopicPartition("t", 1);
        ShortPolls polls = new ShortPolls();
        polls.reached(first, 0);
        polls.reached(second, 7);
        polls.committed(Map.of(first, new OffsetAndMetadata(0), second, new OffsetAndMetadata(5)));
        assertEquals(ShortPolls.SHORT, polls.longest());
        polls.committed(Map.of(second, new OffsetAndMetadata(7)));
        assertEquals(ShortPolls.IN_SILENCE, polls.longest());
        polls.reached(first, 1);
        assertEquals(ShortPolls.SHORT, polls.longest());
    }
}
