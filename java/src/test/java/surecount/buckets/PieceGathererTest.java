package surecount.buckets;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static surecount.Testing.bytes;
import static surecount.Testing.utf8;
import static surecount.batches.Batcher.LAST;
import static surecount.batches.Batcher.MORE;
import static surecount.watermarks.PartitionWatermarks.NONE;

import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.stream.IntStream;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.streaming.util.OneInputStreamOperatorTestHarness;
import org.apache.flink.types.Row;
import org.junit.jupiter.api.Test;
import surecount.Testing;
import surecount.ids.IdSenders;

class PieceGathererTest {

    private static final long WAIT = 200;

    /** Bucket b has the key 100 + b. */
    private static PieceGatherer gatherer() {
        return new PieceGatherer(new Placement(IntStream.range(100, 116).boxed().toList(), false), WAIT);
    }

    private static void send(OneInputStreamOperatorTestHarness<Row, Row> harness, int bucket, byte[] piece)
            throws Exception {
        harness.processElement(Row.of(bucket, piece), 0);
    }

    private static List<Object> element(int key, byte[] value, long timestamp) {
        return List.of(key, value.length > 100 ? value.length : HexFormat.of().formatHex(value), timestamp);
    }

    private static List<Object> sent(OneInputStreamOperatorTestHarness<Row, Row> harness) {
        List<Object> sent = new ArrayList<>();
        for (Object output : harness.getOutput()) {
            if (output instanceof StreamRecord<?> record && record.getValue() instanceof Row row) {
                sent.add(element(row.getFieldAs(0), row.getFieldAs(1), record.getTimestamp()));
            } else {
                sent.add(output);
            }
        }
        harness.getOutput().clear();
        return sent;
    }

    @Test
    void theElementsOfAFlushDoNotGrowWithTheSenders() throws Exception {
        Testing.with(gatherer(), harness -> {
            for (String sender : List.of("a", "b", "c")) {
                send(harness, 3, utf8(sender));
                send(harness, 1, utf8(sender.toUpperCase()));
            }
            harness.setProcessingTime(WAIT - 1);
            assertEquals(List.of(), sent(harness));
            harness.setProcessingTime(WAIT);
            assertEquals(List.of(element(101, utf8("ABC"), MORE), element(103, utf8("abc"), LAST)), sent(harness));
            harness.setProcessingTime(100 * WAIT);
            assertEquals(List.of(), sent(harness));
        });
    }

    @Test
    void thePiecesOfABacklogWaitForOtherSendersUntilItEnds() throws Exception {
        var harness = new OneInputStreamOperatorTestHarness<>(gatherer(), 128, 3, 0);
        try {
            harness.open();
            long longest = WAIT + 2 * PieceGatherer.SENDER_MS;
            harness.processElement(Row.of(1, utf8("a")), MORE);
            harness.setProcessingTime(longest - 1);
            assertEquals(List.of(), sent(harness));
            harness.setProcessingTime(longest);
            assertEquals(List.of(element(101, utf8("a"), LAST)), sent(harness));

            harness.processElement(Row.of(1, utf8("b")), MORE);
            harness.processElement(Row.of(1, utf8("c")), LAST);
            harness.processElement(Row.of(1, utf8("d")), MORE);
            harness.setProcessingTime(longest + WAIT);
            assertEquals(List.of(element(101, utf8("bcd"), LAST)), sent(harness));
        } finally {
            harness.close();
        }
    }

    @Test
    void aWindowThatCanCloseDoesNotWaitUnlessTheJobCatchesUp() throws Exception {
        Testing.with(gatherer().closingAt(60_000), harness -> {
            harness.processWatermark(50_000);
            sent(harness);
            send(harness, 1, utf8("a"));
            harness.processWatermark(59_998);
            assertEquals(List.of(), sent(harness));
            harness.processWatermark(59_999);
            assertEquals(List.of(element(101, utf8("a"), LAST), new Watermark(59_999)), sent(harness));
            send(harness, 1, utf8("b"));
            harness.processWatermark(600_000);
            assertEquals(List.of(), sent(harness));
        });
    }

    @Test
    void signalsStayApartAndInTheirPlace() throws Exception {
        byte[] time = bytes(5L);
        byte[] markers = bytes(-1L, 7L, 8L);
        Testing.with(gatherer(), harness -> {
            for (byte[] piece : List.of(time, time, utf8("a"), utf8("b"), markers, markers, utf8("c"))) {
                send(harness, 0, piece);
            }
            harness.prepareSnapshotPreBarrier(1);
            assertEquals(
                    List.of(
                            element(100, time, MORE),
                            element(100, time, MORE),
                            element(100, utf8("ab"), MORE),
                            element(100, markers, MORE),
                            element(100, markers, MORE),
                            element(100, utf8("c"), LAST)),
                    sent(harness));
        });
    }

    @Test
    void aWatermarkFollowsThePiecesBeforeItAndPassesIfThereAreNone() throws Exception {
        Testing.with(gatherer(), harness -> {
            harness.processWatermark(1);
            assertEquals(List.of(new Watermark(1)), sent(harness));
            send(harness, 0, utf8("a"));
            harness.processWatermark(2);
            harness.processWatermark(3);
            assertEquals(List.of(), sent(harness));
            harness.processWatermarkStatus(WatermarkStatus.IDLE);
            assertEquals(List.of(element(100, utf8("a"), LAST), new Watermark(3), WatermarkStatus.IDLE), sent(harness));
        });
    }

    @Test
    void theEndOfTheInputDoesNotWait() throws Exception {
        Testing.with(gatherer(), harness -> {
            send(harness, 0, utf8("a"));
            harness.processWatermark(Long.MAX_VALUE);
            assertEquals(List.of(element(100, utf8("a"), LAST), Watermark.MAX_WATERMARK), sent(harness));
        });
    }

    @Test
    void aBacklogIsFlushedBySizeAndItsBundlesAreBounded() throws Exception {
        byte[] piece = new byte[PieceGatherer.MAX_BYTES / 2];
        Testing.with(gatherer(), harness -> {
            for (int i = 0; i < 5; i++) {
                send(harness, 0, piece);
            }
            byte[] two = new byte[2 * piece.length];
            assertTrue(2 * two.length >= PieceGatherer.MAX_SENT_BYTES);
            assertEquals(List.of(element(100, two, PieceGatherer.FLUSHED), element(100, two, LAST)), sent(harness));
        });
    }

    @Test
    void anEarlyPieceDoesNotMeetALaterWatermarkOfIds() throws Exception {
        Testing.with(gatherer().ofIds(), harness -> {
            send(harness, 0, IdSenders.piece(2, 0, 10));
            send(harness, 0, IdSenders.piece(2, 1, 20));
            harness.prepareSnapshotPreBarrier(1);
            assertEquals(List.of(element(100, bytes(NONE), LAST)), sent(harness));

            send(harness, 0, utf8("a"));
            send(harness, 0, IdSenders.piece(2, 0, IdSenders.IGNORED));
            send(harness, 0, utf8("b"));
            harness.prepareSnapshotPreBarrier(2);
            assertEquals(List.of(element(100, bytes(10L, "ab"), LAST)), sent(harness));

            send(harness, 0, utf8("c"));
            harness.prepareSnapshotPreBarrier(3);
            assertEquals(List.of(element(100, bytes(20L, "c"), LAST)), sent(harness));
        });
    }

    @Test
    void withoutRecordsABucketGetsOneElementAfterAStartAndNoMore() throws Exception {
        Testing.with(gatherer().ofIds(), harness -> {
            for (int second = 1; second <= 10; second++) {
                send(harness, 0, IdSenders.piece(1, 0, second));
                send(harness, 1, IdSenders.piece(1, 0, second));
                harness.setProcessingTime(second * 1_000);
            }
            assertEquals(List.of(element(100, bytes(1L), MORE), element(101, bytes(1L), LAST)), sent(harness));
        });
    }
}
