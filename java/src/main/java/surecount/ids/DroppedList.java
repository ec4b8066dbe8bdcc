package surecount.ids;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.typeutils.base.StringSerializer;
import org.apache.flink.runtime.state.StateInitializationContext;
import org.apache.flink.runtime.state.StateSnapshotContext;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/**
 * Writes the list of dropped records, just before each checkpoint. Its first subtask gets all {@link DroppedOffsets}.
 *
 * <p>Its state is one element, which Flink gives to the first subtask at any parallelism.
 */
public final class DroppedList extends AbstractStreamOperator<byte[][]>
        implements OneInputStreamOperator<byte[], byte[][]> {

    private static final long serialVersionUID = 1L;

    private final String run;

    private transient ListState<String> state;
    private transient DroppedOffsets offsets;

    /** {@code run} is new for each submitted job. */
    public DroppedList(String run) {
        this.run = run;
    }

    @Override
    public void initializeState(StateInitializationContext context) throws Exception {
        super.initializeState(context);
        state = context.getOperatorStateStore()
                .getListState(new ListStateDescriptor<>("listed", StringSerializer.INSTANCE));
        offsets = new DroppedOffsets(run);
        state.get().forEach(offsets::restore);
    }

    @Override
    public void processElement(StreamRecord<byte[]> element) {
        offsets.add(element.getValue());
    }

    @Override
    public void prepareSnapshotPreBarrier(long checkpoint) {
        finish();
    }

    @Override
    public void finish() {
        offsets.write(value -> output.collect(new StreamRecord<>(new byte[][] {null, null, value.getBytes(UTF_8)})));
    }

    @Override
    public void snapshotState(StateSnapshotContext context) throws Exception {
        super.snapshotState(context);
        boolean isFirst = getRuntimeContext().getTaskInfo().getIndexOfThisSubtask() == 0;
        state.update(isFirst ? List.of(offsets.state()) : List.of());
    }
}
