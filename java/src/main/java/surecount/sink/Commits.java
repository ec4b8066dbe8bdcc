package surecount.sink;

import java.io.IOException;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.api.common.functions.RuntimeContext;
import org.apache.flink.api.connector.sink2.InitContext;
import org.apache.flink.runtime.taskexecutor.GlobalAggregateManager;
import org.apache.flink.streaming.api.operators.StreamingRuntimeContext;
import org.apache.flink.streaming.runtime.operators.sink.InitContextBase;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Tells the sources of a job up to which checkpoint a subtask of a sink has committed, through the JobManager.
 *
 * <p>The view and the audit take the offsets of the job's group to mean that the output of all earlier records is
 * readable. So a source commits them only after all sinks have committed.
 */
public final class Commits implements AutoCloseable {

    private static final Logger LOG = LoggerFactory.getLogger(Commits.class);

    /** The property of a sink with the consumer group of its job. */
    static final String GROUP_CONFIG = "surecount.group";

    private static final long FAILED = Long.MIN_VALUE;

    /** A sink may never hear of a complete checkpoint. Then the next one commits the transactions and the offsets. */
    private static final long PATIENCE_MS = 30_000;

    private static final long LONGEST_PAUSE_MS = 50;

    private final GlobalAggregateManager jobManager;
    private final String group;
    private final String sink;
    private final int subtask;
    private final int parallelism;

    /** Calls of the JobManager block, and a checkpoint must not wait for them. */
    private final ExecutorService thread;

    /** The checkpoint of each transaction that is not committed yet, by its id. */
    private final Map<String, Long> pending = new HashMap<>();

    private long lastCheckpoint;

    Commits(InitContext context, String group, String sink) {
        this.jobManager = jobManagerOf(((InitContextBase) context).getRuntimeContext());
        this.group = group;
        this.sink = sink;
        this.subtask = context.getTaskInfo().getIndexOfThisSubtask();
        this.parallelism = context.getTaskInfo().getNumberOfParallelSubtasks();
        this.thread = Executors.newSingleThreadExecutor(task -> {
            Thread daemon = new Thread(task, "Commits of " + sink + "-" + subtask);
            daemon.setDaemon(true);
            return daemon;
        });
    }

    public static GlobalAggregateManager jobManagerOf(RuntimeContext context) {
        return ((StreamingRuntimeContext) context).getGlobalAggregateManager();
    }

    /** Makes the sources wait for this subtask. Call it before the first checkpoint. */
    void register() throws IOException {
        tell(0);
    }

    /** Notes a snapshot, with the transactions that it adds. After the last one, sources need not wait any more. */
    void prepared(long checkpoint, Collection<String> transactionalIds, boolean isLast) {
        transactionalIds.forEach(id -> pending.put(id, checkpoint));
        lastCheckpoint = isLast ? Long.MAX_VALUE : checkpoint;
        if (pending.isEmpty()) {
            report(lastCheckpoint);
        }
    }

    void committed(String transactionalId) {
        if (pending.remove(transactionalId) != null) {
            report(pending.values().stream().mapToLong(checkpoint -> checkpoint - 1).reduce(lastCheckpoint, Math::min));
        }
    }

    /** Ends the wait of the sources. One in the same task would hold up the failure. */
    void failed() {
        report(FAILED);
    }

    private void report(long checkpoint) {
        thread.execute(() -> {
            try {
                tell(checkpoint);
            } catch (IOException e) {
                LOG.warn("The JobManager has not heard that {} has committed: {}", sink, e.toString());
            }
        });
    }

    private void tell(long checkpoint) throws IOException {
        jobManager.updateGlobalAggregate(nameOf(group), new Object[] {sink, subtask, parallelism, checkpoint}, new Lowest());
    }

    private static String nameOf(String group) {
        return group + " commits";
    }

    /** Waits until all sinks of the job with this group have committed a checkpoint. Returns false if they do not. */
    public static boolean await(GlobalAggregateManager jobManager, String group, long checkpoint)
            throws InterruptedException {
        long endNanos = System.nanoTime() + PATIENCE_MS * 1_000_000;
        for (long pauseMs = 2; System.nanoTime() < endNanos; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
            long committed;
            try {
                committed = jobManager.updateGlobalAggregate(nameOf(group), new Object[0], new Lowest());
            } catch (IOException e) {
                LOG.warn("The JobManager does not tell whether the sinks have committed: {}", e.toString());
                return false;
            }
            if (committed == FAILED || committed >= checkpoint) {
                return committed != FAILED;
            }
            Thread.sleep(pauseMs);
        }
        return false;
    }

    @Override
    public void close() {
        thread.shutdown(); // the last report of a finished task must arrive
    }

    /** Runs in the JobManager. A report has sink, subtask, parallelism and checkpoint. An empty one only asks. */
    static final class Lowest implements AggregateFunction<Object[], Map<String, long[]>, Long> {

        private static final long serialVersionUID = 1L;

        @Override
        public Map<String, long[]> createAccumulator() {
            return new HashMap<>();
        }

        @Override
        public Map<String, long[]> add(Object[] report, Map<String, long[]> bySink) {
            if (report.length > 0) {
                int parallelism = (Integer) report[2];
                // The adaptive scheduler changes the parallelism within a job.
                if (!bySink.containsKey(report[0]) || bySink.get(report[0]).length != parallelism) {
                    bySink.put((String) report[0], new long[parallelism]);
                }
                bySink.get(report[0])[(Integer) report[1]] = (Long) report[3];
            }
            return bySink;
        }

        @Override
        public Long getResult(Map<String, long[]> bySink) {
            return bySink.values().stream().flatMapToLong(Arrays::stream).reduce(Long.MAX_VALUE, Math::min);
        }

        @Override
        public Map<String, long[]> merge(Map<String, long[]> first, Map<String, long[]> second) {
            throw new UnsupportedOperationException("the JobManager has one accumulator");
        }
    }
}
