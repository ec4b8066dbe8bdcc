package surecount.outputs;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static surecount.Testing.side;
import static surecount.Testing.utf8;

import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.stream.IntStream;
import org.apache.flink.streaming.api.operators.ProcessOperator;
import org.apache.flink.types.Row;
import org.junit.jupiter.api.Test;
import surecount.Testing;
import surecount.records.RecordBatchLayout;

class ResultsTest {

    /** {@code texts} are the six columns, one after the other. */
    private static Row block(int kind, int[] runs, String... texts) {
        byte[] data = utf8(String.join("", texts));
        ByteBuffer block = RecordBatchLayout.buffer(4 * (4 + runs.length + texts.length) + data.length);
        block.putInt(Results.MAGIC).putInt(RecordBatchLayout.VERSION);
        block.putInt(runs.length).putInt(IntStream.of(runs).sum());
        IntStream.of(runs).forEach(block::putInt);
        Arrays.stream(texts).forEach(text -> block.putInt(utf8(text).length));
        return Row.of(kind, block.put(data).array());
    }

    @Test
    void eachRecordGetsTheTextsOfItsRun() throws Exception {
        Testing.with(new ProcessOperator<>(new Results()), harness -> {
            String[] texts = {"{k:", "[k:", ",s}", "]", ",c:", ",", "}", "", "a", "", "ü", "1", "", "23"};
            harness.processElement(block(Results.RESULT, new int[] {2, 1}, texts), 0);
            harness.processElement(block(Results.CORRECTION, new int[] {1}, "{k:", ",s}", ",c:", "}", "b", "4"), 0);
            harness.processElement(block(Results.RESULT, new int[] {}), 0);
            List<List<Object>> found =
                    harness.extractOutputValues().stream().map(Testing::shown).toList();
            assertEquals(
                    List.of(
                            Arrays.asList(null, "{k:a,s}", "{k:a,c:1}"),
                            Arrays.asList(null, "{k:,s}", "{k:,c:}"),
                            Arrays.asList(null, "[k:ü]", "[k:ü,23")),
                    found);
            assertEquals(List.of(Arrays.asList(null, "{k:b,s}", "{k:b,c:4}")), side(harness, Outgoing.CORRECTIONS));
        });
    }

    @Test
    void unknownKindsOfBlocksAreRefused() throws Exception {
        Testing.with(new ProcessOperator<>(new Results()), harness -> {
            assertThrows(IllegalStateException.class, () -> harness.processElement(block(2, new int[] {}), 0));
        });
    }
}
