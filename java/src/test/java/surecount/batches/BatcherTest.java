package surecount.batches;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static surecount.Testing.sent;
import static surecount.Testing.text;
import static surecount.Testing.utf8;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.streaming.util.OneInputStreamOperatorTestHarness;
import org.junit.jupiter.api.Test;
import surecount.Testing;
import surecount.records.RecordBatchLayout;

class BatcherTest {

    private static final int MANY = 1_000_000;

    private final RecordBatchEncoder encoder = new RecordBatchEncoder(null, true, 5_000);

    /** A batch, read the plain way: the record batches in it without their whole values. */
    private record Read(int number, List<byte[]> recordBatches) {

        static Read of(byte[] batch) {
            ByteBuffer from = RecordBatchLayout.view(batch);
            assertEquals(Batcher.MAGIC, from.getInt());
            assertEquals(7, from.getInt());
            int count = from.getInt();
            int number = from.getInt();
            int[] topics = new int[count];
            int[] partitions = new int[count];
            for (int i = 0; i < count; i++) {
                topics[i] = from.getInt();
            }
            for (int i = 0; i < count; i++) {
                partitions[i] = from.getInt();
            }
            int[][] bounds = new int[7][count + 1];
            for (int[] of : bounds) {
                for (int i = 0; i <= count; i++) {
                    of[i] = from.getInt();
                }
                assertEquals(0, of[0]);
            }
            int at = from.position();
            List<List<Object>> recordBatches = new ArrayList<>();
            for (int i = 0; i < count; i++) {
                int records = (bounds[0][i + 1] - bounds[0][i]) / RecordBatchLayout.ENTRY_BYTES;
                recordBatches.add(
                        new ArrayList<>(List.of(RecordBatchLayout.MAGIC, 7, topics[i], partitions[i], records)));
                for (int[] of : bounds) {
                    recordBatches.get(i).add(of[i + 1] - of[i]);
                }
                recordBatches.get(i).add(0);
            }
            for (int[] of : bounds) {
                for (int i = 0; i < count; i++) {
                    byte[] part = new byte[of[i + 1] - of[i]];
                    System.arraycopy(batch, at + of[i], part, 0, part.length);
                    recordBatches.get(i).add(part);
                }
                at += of[count];
            }
            assertEquals(batch.length, at);
            return new Read(number, recordBatches.stream().map(parts -> Testing.bytes(parts.toArray())).toList());
        }
    }

    private byte[] recordBatch(int records) {
        if (records == 0) {
            return RecordBatchLayout.announcement(0, 0);
        }
        byte[][] values = new byte[records][];
        for (int i = 0; i < records; i++) {
            values[i] = utf8("value " + i);
        }
        return Testing.recordBatch(encoder, values);
    }

    private static List<Integer> records(OneInputStreamOperatorTestHarness<byte[], byte[]> harness) {
        return sent(harness).stream()
                .map(batch -> Read.of((byte[]) batch).recordBatches.stream()
                        .mapToInt(recordBatch -> ParsedRecordBatch.of(recordBatch).records().size())
                        .sum())
                .toList();
    }

    @Test
    void aBatchHasTheColumnsOfItsRecordBatches() throws Exception {
        Random random = new Random(1);
        List<byte[]> recordBatches = new ArrayList<>();
        for (int i = 0; i < 5; i++) {
            var record = Testing.record(
                    "events", i, i, 7, utf8("key"), utf8("value " + i), "a", utf8("b"), "", null, "ü" + i, new byte[i]);
            var plain = Testing.record("events", i, i + 1, 8, null, Testing.values(3, 10, random)[i % 2]);
            byte[] recordBatch = encoder.encode(List.of(record, plain), false).value();
            RecordBatchLayout.view(recordBatch).putInt(RecordBatchLayout.TOPIC_AT, 10 * i);
            recordBatches.add(recordBatch);
            recordBatches.add(RecordBatchLayout.announcement(i, 99));
        }
        Read read = Read.of(Batcher.batch(recordBatches, -3));
        assertEquals(-3, read.number);
        assertEquals(
                recordBatches.stream().map(ParsedRecordBatch::of).toList(),
                read.recordBatches.stream().map(ParsedRecordBatch::of).toList());
    }

    @Test
    void aBatchEndsAtItsMaximumNumberOfRecords() throws Exception {
        Testing.with(new Batcher(10, MANY, MANY), harness -> {
            for (int records : new int[] {4, 4, 4, 6, 10, 0, 25, 1}) {
                harness.processElement(recordBatch(records), 0);
            }
            assertEquals(List.of(8, 10, 10, 0, 25), records(harness));
            harness.endInput();
            assertEquals(List.of(1), records(harness));
        });
    }

    @Test
    void aBatchEndsAtItsMaximumNumberOfBytes() throws Exception {
        int size = recordBatch(2).length;
        Testing.with(new Batcher(MANY, 3 * size - 1, MANY), harness -> {
            for (int i = 0; i < 5; i++) {
                harness.processElement(recordBatch(2), 0);
            }
            harness.processElement(recordBatch(100), 0);
            assertEquals(List.of(4, 4, 2, 100), records(harness));
        });
    }

    @Test
    void aBatchEndsAfterItsMaximumTime() throws Exception {
        Testing.with(new Batcher(10, MANY, 100), harness -> {
            harness.setProcessingTime(1000);
            harness.processElement(recordBatch(3), 0);
            harness.setProcessingTime(1050);
            harness.processElement(recordBatch(7), 0);
            harness.processElement(recordBatch(2), 0);
            assertEquals(List.of(10), records(harness));
            // The timer of the batch that was full before.
            harness.setProcessingTime(1100);
            assertEquals(List.of(), records(harness));
            harness.setProcessingTime(1149);
            assertEquals(List.of(), records(harness));
            harness.setProcessingTime(1150);
            assertEquals(List.of(2), records(harness));
            harness.setProcessingTime(5000);
            harness.processElement(recordBatch(1), 0);
            harness.setProcessingTime(5100);
            assertEquals(List.of(1), records(harness));
            assertEquals(0, harness.getProcessingTimeService().getNumActiveTimers());
        });
    }

    @Test
    void aBatchEndsBeforeACheckpointBarrierAndBatchesAreNumbered() throws Exception {
        Testing.with(new Batcher(MANY, MANY, MANY), harness -> {
            List<Integer> numbers = new ArrayList<>();
            for (int i = 0; i < 3; i++) {
                harness.processElement(recordBatch(1), 0);
                harness.prepareSnapshotPreBarrier(i);
                harness.prepareSnapshotPreBarrier(i);
                sent(harness).forEach(batch -> numbers.add(Read.of((byte[]) batch).number));
            }
            assertEquals(List.of(0, 1, 2), numbers);
        });
    }

    @Test
    void onlyTheFinalWatermarkIsForwarded() throws Exception {
        Testing.with(new Batcher(MANY, MANY, MANY), harness -> {
            harness.processElement(recordBatch(1), 0);
            harness.processWatermark(5);
            harness.processWatermarkStatus(WatermarkStatus.IDLE);
            assertEquals(List.of(), sent(harness));
            harness.processWatermark(Long.MAX_VALUE);
            List<Object> sent = sent(harness);
            assertEquals(2, sent.size());
            assertEquals(Watermark.MAX_WATERMARK, sent.get(1));
        });
    }

    @Test
    void wholeValuesCountAsAQuarterOfTheirSize() throws Exception {
        byte[] recordBatch = Testing.recordBatch(encoder, new byte[6_000]);
        Testing.with(new Batcher(MANY, 2 * (recordBatch.length - 4_500), MANY), harness -> {
            for (int i = 0; i < 5; i++) {
                harness.processElement(recordBatch, 0);
            }
            assertEquals(List.of(2, 2), records(harness));
        });
    }

    @Test
    void wholeValuesStayInTheJvm() throws Exception {
        byte[] large = new byte[6_000];
        large[5_999] = 'z';
        Testing.with(new Batcher(2, MANY, MANY), harness -> {
            harness.processElement(recordBatch(2), 0);
            harness.processElement(recordBatch(1), 0);
            harness.processElement(Testing.recordBatch(encoder, utf8("abc"), large), 0);
            harness.endInput();
            List<Object> batches = sent(harness);
            assertEquals(3, batches.size());
            assertEquals(
                    List.of("abc", ""),
                    ParsedRecordBatch.of(Read.of((byte[]) batches.get(2)).recordBatches.get(0)).records().stream()
                            .map(ParsedRecordBatch.One::value)
                            .toList());
            WholeValues wholes = WholeValues.of(harness.getOperator().getContainingTask());
            assertEquals("abc", text(wholes.value(2, 0, 0, 3)));
            assertEquals(text(large), text(wholes.value(2, 0, 3, 6_000)));
            assertThrows(IllegalStateException.class, () -> wholes.value(1, 0, 0, 1));
        });
    }

    /** Returns for each batch whether the task waits for Python after it. */
    private static List<Boolean> waits(OneInputStreamOperatorTestHarness<byte[], byte[]> harness) {
        List<Boolean> waits = new ArrayList<>();
        for (Object batch : harness.getOutput()) {
            waits.add(((StreamRecord<?>) batch).getTimestamp() == Batcher.LAST);
        }
        harness.getOutput().clear();
        return waits;
    }

    @Test
    void theTaskWaitsForPythonAfterABatchThatIsNotFull() throws Exception {
        Testing.with(new Batcher(10, MANY, 100), harness -> {
            for (int records : new int[] {10, 6, 6, 1}) {
                harness.processElement(recordBatch(records), 0);
            }
            assertEquals(List.of(false, false), waits(harness));
            harness.setProcessingTime(100);
            assertEquals(List.of(true), waits(harness));
            harness.processElement(recordBatch(1), 0);
            harness.prepareSnapshotPreBarrier(1);
            assertEquals(List.of(true), waits(harness));
            harness.processElement(recordBatch(1), 0);
            harness.endInput();
            assertEquals(List.of(true), waits(harness));
        });
    }

    @Test
    void theTaskWaitsForPythonWhileTooManyBytesAreInFlight() throws Exception {
        byte[] sent = Testing.recordBatch(new RecordBatchEncoder(null, true, 1 << 30), new byte[16 << 20]);
        byte[] whole = Testing.recordBatch(encoder, new byte[60 << 20]);
        Testing.with(new Batcher(1, MANY, MANY), harness -> {
            for (int i = 0; i < 7; i++) {
                harness.processElement(sent, 0);
            }
            assertEquals(List.of(false, false, true, false, false, true, false), waits(harness));
            harness.processElement(recordBatch(0), 0);
            harness.endInput();
            assertEquals(List.of(true), waits(harness));
            for (int i = 0; i < 6; i++) {
                harness.processElement(whole, 0);
            }
            assertEquals(List.of(false, false, true, false, false, true), waits(harness));
        });
    }
}
