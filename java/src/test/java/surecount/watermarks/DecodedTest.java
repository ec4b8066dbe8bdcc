package surecount.watermarks;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static surecount.Testing.bytes;
import static surecount.Testing.sent;
import static surecount.Testing.side;
import static surecount.Testing.utf8;
import static surecount.watermarks.PartitionWatermarks.NONE;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import org.apache.flink.api.common.JobID;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.apache.flink.metrics.Gauge;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.clusterframework.types.ResourceID;
import org.apache.flink.runtime.executiongraph.ExecutionGraphTestUtils;
import org.apache.flink.runtime.metrics.groups.TaskManagerMetricGroup;
import org.apache.flink.runtime.metrics.util.TestingMetricRegistry;
import org.apache.flink.runtime.operators.testutils.MockEnvironmentBuilder;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.streaming.util.OneInputStreamOperatorTestHarness;
import org.apache.flink.types.Row;
import org.junit.jupiter.api.Test;
import surecount.Testing;
import surecount.batches.RecordBatchEncoder;
import surecount.batches.WholeValues;
import surecount.outputs.Outgoing;
import surecount.records.DecodedRows;
import surecount.source.FakeConsumer;
import surecount.source.Progress;

class DecodedTest {

    private static final long BEHIND = 1_000;
    private static final long IDLE_AFTER = 2_000;

    private int batch;
    private long endOffset;

    private final Progress progress = Progress.begin(asked -> asked.stream()
            .collect(Collectors.toMap(partition -> partition, any -> CompletableFuture.completedFuture(endOffset))));

    private static Decoded decoded(String clientIdPrefix) {
        return new Decoded(List.of("a", "b"), new Watermarks(BEHIND, IDLE_AFTER, 60_000, IDLE_AFTER, BEHIND, clientIdPrefix));
    }

    /** Sends the end of the next batch. Entries are topic, partition, time, newest: one record each. */
    private void end(OneInputStreamOperatorTestHarness<Row, Row> harness, Object... entries) throws Exception {
        for (int i = 0; i < entries.length; i += 4) {
            String topic = List.of("a", "b").get((Integer) entries[i]);
            progress.emitted(new TopicPartition(topic, (Integer) entries[i + 1]), batch + 1);
        }
        endOfEmitted(harness, entries);
    }

    /** The same for records that the source has emitted earlier. */
    private void endOfEmitted(OneInputStreamOperatorTestHarness<Row, Row> harness, Object... entries) throws Exception {
        List<Object> parts = new ArrayList<>(List.of(batch++, entries.length / 4));
        parts.addAll(Arrays.asList(entries));
        parts.add(entries.length / 4);
        harness.processElement(Row.of(DecodedRows.END, bytes(parts.toArray())), 0);
    }

    private static void pass(OneInputStreamOperatorTestHarness<Row, Row> harness, long ms, FakeConsumer consumer)
            throws Exception {
        for (long end = harness.getProcessingTime() + ms; harness.getProcessingTime() < end; ) {
            if (consumer != null) {
                consumer.answers++;
            }
            harness.setProcessingTime(harness.getProcessingTime() + Decoded.TICK_MS);
        }
    }

    @Test
    void acceptedRecordsGoToTheMainOutputAndRejectedOnesToTheSideOutput() throws Exception {
        byte[] recordBatch = Testing.recordBatch(new RecordBatchEncoder(null, true, 1), utf8("x"), utf8("whole"));
        Testing.with(decoded("pieces"), harness -> {
            Row piece = Row.of(3, utf8("piece"));
            WholeValues wholes = WholeValues.of(harness.getOperator().getContainingTask());
            end(harness);
            wholes.put(1, new byte[][] {recordBatch});
            harness.processElement(piece, 0);
            harness.processElement(Row.of(DecodedRows.REJECTS, bytes("SCRJ", 7, 1, 0, 1, 5, 2, 1, "k", -1)), 0);
            assertEquals(List.of(piece), sent(harness));
            assertEquals(List.of(Arrays.asList(null, "k", "whole")), side(harness, Outgoing.REJECTS));
            end(harness);
            assertThrows(IllegalStateException.class, () -> wholes.value(1, 0, 1, 5));
        });
    }

    @Test
    void batchesOutOfOrderAndUnknownRowsAreRefused() throws Exception {
        Testing.with(decoded("order"), harness -> {
            end(harness);
            batch++;
            String message = assertThrows(IllegalStateException.class, () -> end(harness)).getMessage();
            assertEquals("got the end of batch 2, but expected batch 1", message);
            assertThrows(IllegalStateException.class, () -> harness.processElement(Row.of(-3, new byte[0]), 0));
        });
    }

    @Test
    void aWatermarkIsSentWhenTheSlowestPartitionAdvances() throws Exception {
        Testing.with(decoded("follows"), harness -> {
            harness.setProcessingTime(100_000);
            sent(harness);
            end(harness, 0, 0, NONE, NONE, 1, 0, NONE, NONE);
            end(harness, 0, 0, 50_000L, 50_000L);
            assertEquals(List.of(), sent(harness));
            end(harness, 1, 0, 30_000L, 40_000L);
            assertEquals(List.of(new Watermark(29_000)), sent(harness));
            end(harness, 1, 0, 10_000L, 10_000L);
            pass(harness, 10_000, null);
            assertEquals(List.of(), sent(harness));
        });
    }

    @Test
    void eachBucketIsToldTheNewestEventTimeOfTheSnapshotFirst() throws Exception {
        OperatorSubtaskState[] snapshot = new OperatorSubtaskState[1];
        Testing.with(decoded("before"), harness -> {
            harness.setProcessingTime(100_000);
            end(harness, 0, 0, 50_000L, 70_000L);
            snapshot[0] = harness.snapshot(1, 1);
        });
        batch = 0;
        Watermarks watermarks = new Watermarks(BEHIND, IDLE_AFTER, 60_000, 0, 0, "after").tellingNewestTo(2);
        var harness = new OneInputStreamOperatorTestHarness<>(new Decoded(List.of("a"), watermarks));
        try {
            harness.initializeState(snapshot[0]);
            harness.setProcessingTime(100_000);
            harness.open();
            end(harness, 0, 0, 90_000L, 90_000L);
            pass(harness, 400, null);
            var expected = List.of(Row.of(0, bytes(70_000L)), Row.of(1, bytes(70_000L)), new Watermark(89_000));
            assertEquals(expected, sent(harness));
        } finally {
            harness.close();
        }
    }

    @Test
    void aWatermarkThatWaitsForThePaceIsSentBeforeABarrier() throws Exception {
        Testing.with(decoded("paced").limitedBy("windows"), harness -> {
            harness.setProcessingTime(100_000);
            for (long timeMs : List.of(50_000L, 90_000L)) {
                List<Object> entries = new ArrayList<>();
                for (int i = 0; i < WatermarkPace.LARGE_BATCH; i++) {
                    entries.addAll(List.of(0, 0, timeMs, timeMs));
                }
                end(harness, entries.toArray());
            }
            assertEquals(List.of(new Watermark(49_000)), sent(harness));
            harness.prepareSnapshotPreBarrier(1);
            assertEquals(List.of(new Watermark(89_000)), sent(harness));
        });
    }

    @Test
    void incomingWatermarksAndStatusesAreIgnored() throws Exception {
        Testing.with(decoded("ignored"), harness -> {
            harness.processWatermark(5);
            harness.processWatermarkStatus(WatermarkStatus.IDLE);
            assertEquals(List.of(), sent(harness));
        });
    }

    @Test
    void theClockAdvancesTheWatermarkUntilThereAreUnreadRecords() throws Exception {
        FakeConsumer consumer = new FakeConsumer("idle-0");
        Testing.with(decoded("idle"), harness -> {
            harness.setProcessingTime(100_000);
            end(harness, 0, 0, 90_000L, 90_000L);
            assertEquals(List.of(new Watermark(89_000)), sent(harness));
            pass(harness, IDLE_AFTER, consumer);
            assertEquals(List.of(), sent(harness));
            pass(harness, 1_400, consumer);
            assertEquals(List.of(new Watermark(91_000), new Watermark(92_000)), sent(harness));
            endOffset = 2;
            pass(harness, 10_000, consumer);
            assertEquals(List.of(), sent(harness));
            end(harness, 0, 0, 95_000L, 95_000L);
            assertEquals(List.of(new Watermark(94_000)), sent(harness));
        });
        consumer.close();
    }

    @Test
    void silenceCountsFromTheArrivalOfARecordAndNotFromTheEndOfItsBatch() throws Exception {
        assertEquals(800, silenceAfterABatch(0) - silenceAfterABatch(800));
    }

    @Test
    void aRecordThatHasWaitedForLongStillWakesItsPartition() throws Exception {
        assertEquals(IDLE_AFTER / 2, silenceAfterABatch(0) - silenceAfterABatch(5 * IDLE_AFTER));
    }

    /** A record waits in its batch. Returns the time from the end of that batch until the clock moves the watermark. */
    private long silenceAfterABatch(long waitMs) throws Exception {
        long[] silenceMs = {0};
        FakeConsumer consumer = new FakeConsumer("waits-0");
        batch = 0;
        Testing.with(decoded("waits"), harness -> {
            harness.setProcessingTime(100_000);
            end(harness, 0, 0, 80_000L, 80_000L);
            pass(harness, 400, consumer);
            endOffset += 2;
            progress.emitted(new TopicPartition("a", 0), endOffset);
            pass(harness, waitMs, consumer);
            endOfEmitted(harness, 0, 0, 90_000L, 90_000L);
            assertEquals(List.of(new Watermark(79_000), new Watermark(89_000)), sent(harness));
            while (sent(harness).isEmpty() && silenceMs[0] < 10 * IDLE_AFTER) {
                pass(harness, Decoded.TICK_MS, consumer);
                silenceMs[0] += Decoded.TICK_MS;
            }
        });
        consumer.close();
        return silenceMs[0];
    }

    @Test
    void theFinalWatermarkIsForwardedEvenIfTheSubtaskIsIdle() throws Exception {
        FakeConsumer consumer = new FakeConsumer("last-0");
        Testing.with(decoded("last"), harness -> {
            pass(harness, 2 * IDLE_AFTER, consumer);
            assertEquals(List.of(WatermarkStatus.IDLE), sent(harness));
            harness.processWatermark(Long.MAX_VALUE);
            end(harness, 0, 0, 90_000L, 90_000L);
            pass(harness, 2 * IDLE_AFTER, consumer);
            assertEquals(List.of(WatermarkStatus.ACTIVE, Watermark.MAX_WATERMARK), sent(harness));
        });
        consumer.close();
    }

    @Test
    void withoutWatermarksTheOutputIsIdleUntilTheFinalOne() throws Exception {
        Testing.with(new Decoded(List.of("a"), null), harness -> {
            end(harness, 0, 0, 90_000L, 90_000L);
            assertEquals(List.of(), sent(harness));
            pass(harness, 1_000, null);
            assertEquals(List.of(WatermarkStatus.IDLE), sent(harness));
            end(harness, 0, 0, 90_000L, 90_000L);
            harness.processWatermark(Long.MAX_VALUE);
            assertEquals(List.of(WatermarkStatus.ACTIVE, Watermark.MAX_WATERMARK), sent(harness));
        });
    }

    @Test
    void partitionsHaveTheSameMetricsAsInFlinksSources() throws Exception {
        Map<String, Gauge<?>> gauges = new HashMap<>();
        var registry = TestingMetricRegistry.builder()
                .setRegisterConsumer((metric, name, group) -> {
                    String scope = String.join(".", group.getScopeComponents());
                    if (metric instanceof Gauge<?> gauge && scope.contains(".split.")) {
                        gauges.put(scope.substring(scope.indexOf(".split.")) + "." + name, gauge);
                    }
                })
                .build();
        var task = TaskManagerMetricGroup.createTaskManagerMetricGroup(registry, "localhost", ResourceID.generate())
                .addJob(new JobID(), "job")
                .addTask(ExecutionGraphTestUtils.createExecutionAttemptId(), "task");
        var environment = new MockEnvironmentBuilder().setMetricGroup(task).build();
        FakeConsumer consumer = new FakeConsumer("metrics-0");
        var harness = new OneInputStreamOperatorTestHarness<>(decoded("metrics"), environment);
        try {
            harness.setProcessingTime(100_000);
            harness.open();
            end(harness, 0, 0, NONE, NONE, 1, 7, 90_000L, 90_000L);
            pass(harness, 200, consumer);
            String[] names = {".split.a-0.watermark.", ".split.b-7.watermark."};
            assertEquals(NONE, gauges.get(names[0] + "currentWatermark").getValue());
            assertEquals(89_000L, gauges.get(names[1] + "currentWatermark").getValue());
            assertEquals(0L, gauges.get(names[0] + "idleTimeMsPerSecond").getValue());
            pass(harness, IDLE_AFTER, consumer);
            assertEquals(1000L, gauges.get(names[0] + "idleTimeMsPerSecond").getValue());
            assertTrue(gauges.keySet().stream().allMatch(name -> name.startsWith(names[0]) || name.startsWith(names[1])));
        } finally {
            harness.close();
            environment.close();
            consumer.close();
        }
    }
}
