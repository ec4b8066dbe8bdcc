package surecount.watermarks;

import static surecount.watermarks.PartitionWatermarks.NONE;

import java.io.IOException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.runtime.taskexecutor.GlobalAggregateManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Tells a subtask whose partitions are all silent how far the other subtasks of its source have come.
 *
 * <p>Such a subtask follows them with watermarks of its own. If it told Flink that it is idle, it could not hold back the
 * watermark when its partitions get records: Flink ignores an input that was idle until it has caught up.
 *
 * <p>The subtasks exchange their proposals through the JobManager. That call blocks, so it has a thread of its own.
 */
public final class Peers implements AutoCloseable {

    private static final Logger LOG = LoggerFactory.getLogger(Peers.class);

    static final long EXCHANGE_MS = 500;

    private final GlobalAggregateManager jobManager;
    private final String source;
    private final int subtask;
    private final int parallelism;

    private ScheduledExecutorService thread;
    private volatile long[] report;
    private long[] reported;
    private volatile long common = NONE;

    /** {@code source} is a name that all subtasks of the source share. */
    Peers(GlobalAggregateManager jobManager, String source, int subtask, int parallelism) {
        this.jobManager = jobManager;
        this.source = source;
        this.subtask = subtask;
        this.parallelism = parallelism;
    }

    /** Starts to call the JobManager, unless there is only one subtask. */
    public void start() {
        if (parallelism > 1) {
            thread = Executors.newSingleThreadScheduledExecutor(task -> {
                Thread daemon = new Thread(task, "Watermarks of " + source + "-" + subtask);
                daemon.setDaemon(true);
                return daemon;
            });
            thread.scheduleWithFixedDelay(this::call, 0, EXCHANGE_MS, TimeUnit.MILLISECONDS);
        }
    }

    /** Reports the subtask's proposal, and returns the one to follow: its own, unless it is silent and has peers. */
    long exchange(boolean isSilent, long proposal) {
        report = new long[] {subtask, parallelism, isSilent ? 1 : 0, proposal};
        return isSilent && parallelism > 1 ? common : proposal;
    }

    /** Sends the last report, and takes the answer. Only a silent subtask needs one, so another sends only news. */
    void call() {
        long[] newest = report;
        if (newest == null || newest[Common.IS_SILENT] == 0 && Arrays.equals(newest, reported)) {
            return;
        }
        try {
            common = jobManager.updateGlobalAggregate(source, newest, new Common());
            reported = newest;
        } catch (IOException | RuntimeException e) {
            // The watermark waits. If the JobManager is down, Flink restarts the task.
            LOG.debug("The watermarks of the other subtasks of {} are unknown", source, e);
        }
    }

    @Override
    public void close() {
        if (thread != null) {
            thread.shutdownNow();
        }
    }

    /**
     * Runs in the JobManager. It returns the lowest proposal of the subtasks that are not silent or, if all are silent,
     * the highest. Reports are arrays, which Flink's RPC can read without this jar.
     */
    private static final class Common implements AggregateFunction<long[], HashMap<Long, long[]>, Long> {

        private static final long serialVersionUID = 1L;
        private static final int SUBTASK = 0;
        private static final int PARALLELISM = 1;
        private static final int IS_SILENT = 2;
        private static final int PROPOSAL = 3;

        @Override
        public HashMap<Long, long[]> createAccumulator() {
            return new HashMap<>();
        }

        @Override
        public HashMap<Long, long[]> add(long[] report, HashMap<Long, long[]> reports) {
            // Reports outlive a restart, which may have changed the parallelism.
            reports.values().removeIf(other -> other[PARALLELISM] != report[PARALLELISM]);
            reports.put(report[SUBTASK], report);
            return reports;
        }

        @Override
        public Long getResult(HashMap<Long, long[]> reports) {
            long highest = reports.values().stream().mapToLong(report -> report[PROPOSAL]).max().orElse(NONE);
            return reports.values().stream()
                    .filter(report -> report[IS_SILENT] == 0)
                    .mapToLong(report -> report[PROPOSAL])
                    .min()
                    .orElse(highest);
        }

        @Override
        public HashMap<Long, long[]> merge(HashMap<Long, long[]> one, HashMap<Long, long[]> other) {
            one.putAll(other);
            return one;
        }
    }
}
