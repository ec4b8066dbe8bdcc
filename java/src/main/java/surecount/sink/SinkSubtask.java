package surecount.sink;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.api.connector.sink2.InitContext;
import surecount.snapshots.Start;

/**
 * What the committer and the writer of a sink's subtask share. Flink chains them, and starts the committer first.
 *
 * <p>A rescale deals their states out separately. So a writer may copy a transaction that another one has written.
 */
final class SinkSubtask {

    private static final Map<List<Object>, SinkSubtask> STARTING = new ConcurrentHashMap<>();

    private final List<Object> key;

    /** What the writer has to copy, in the order in which it was written. */
    final List<AbortedTransaction> aborted = new ArrayList<>();

    final Commits commits;

    private SinkSubtask(List<Object> key, Commits commits) {
        this.key = key;
        this.commits = commits;
    }

    /** Creates it for the committer, which has to {@link #close} it. */
    static SinkSubtask begin(InitContext context, String prefix, String job) {
        SinkSubtask subtask = new SinkSubtask(keyOf(context, prefix), new Commits(context, job, prefix));
        STARTING.put(subtask.key, subtask);
        return subtask;
    }

    /** Hands it to the writer. */
    static SinkSubtask take(InitContext context, String prefix) {
        SinkSubtask subtask = STARTING.remove(keyOf(context, prefix));
        if (subtask == null) {
            throw Start.refusal("the writer of " + prefix + " is not chained to its committer: enable operator chaining");
        }
        return subtask;
    }

    private static List<Object> keyOf(InitContext context, String prefix) {
        var task = context.getTaskInfo();
        return List.of(context.getJobInfo().getJobId(), prefix, task.getIndexOfThisSubtask(), task.getAttemptNumber());
    }

    void close() {
        STARTING.remove(key, this);
        commits.close();
    }
}
