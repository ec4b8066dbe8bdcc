package surecount.watermarks;

import java.io.IOException;
import java.util.HashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.runtime.taskexecutor.GlobalAggregateManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The highest watermark at which the windows step has only a few seconds of work. No checkpoint passes that work.
 *
 * <p>Each subtask of the step reports its limit to the JobManager ({@link ClosingReporter}), and each subtask of the
 * source asks for the lowest ({@link WatermarkPace}). These calls block, so they have a thread of their own.
 */
final class ClosingLimit implements AutoCloseable {

    private static final Logger LOG = LoggerFactory.getLogger(ClosingLimit.class);

    static final long UNLIMITED = Long.MAX_VALUE;
    static final long EXCHANGE_MS = 200;

    /** Without {@link #hurry}, one turn in so many asks. So many turns ask after it. */
    static final int TURNS = 10;

    private static final int SUBTASK = 0;
    private static final int PARALLELISM = 1;
    private static final int LIMIT = 2;

    private final GlobalAggregateManager jobManager;
    private final String name;

    private ScheduledExecutorService thread;
    private volatile long[] report;
    private long[] reported;
    private volatile long lowest;
    private final AtomicInteger turnsInHurry = new AtomicInteger(TURNS);

    /** {@code name} is that of the step. {@code lowest} holds until all its subtasks have reported. */
    ClosingLimit(GlobalAggregateManager jobManager, String name, long lowest) {
        this.jobManager = jobManager;
        this.name = name;
        this.lowest = lowest;
    }

    /** Starts to repeat {@link #ask} or {@link #tell}. */
    void start(Runnable call) {
        thread = Executors.newSingleThreadScheduledExecutor(task -> {
            Thread daemon = new Thread(task, "Limit of " + name);
            daemon.setDaemon(true);
            return daemon;
        });
        thread.scheduleWithFixedDelay(call, 0, EXCHANGE_MS, TimeUnit.MILLISECONDS);
    }

    /** Returns the lowest limit, as it was last heard. */
    long lowest() {
        return lowest;
    }

    /** Notes the limit of a subtask, for the next {@link #tell}. */
    void report(int subtask, int parallelism, long limit) {
        report = new long[] {subtask, parallelism, limit};
    }

    /** Asks at each of the next turns. While a job keeps up, the limit changes slowly and is far away. */
    void hurry() {
        turnsInHurry.set(TURNS);
    }

    void ask() {
        int turns = turnsInHurry.updateAndGet(left -> left == 1 - TURNS ? 0 : left - 1);
        if (turns >= 0) {
            call(new long[0]);
        }
    }

    void tell() {
        long[] newest = report;
        if (newest != reported && call(newest)) {
            reported = newest;
        }
    }

    private boolean call(long[] sent) {
        try {
            long[] answer = jobManager.updateGlobalAggregate(name, sent, new Lowest());
            if (answer.length > 0) {
                lowest = answer[0];
            }
            return true;
        } catch (IOException | RuntimeException e) {
            // The last limit holds. If the JobManager is down, Flink restarts the task.
            LOG.debug("The JobManager did not answer for {}", name, e);
            return false;
        }
    }

    @Override
    public void close() {
        if (thread != null) {
            thread.shutdownNow();
        }
    }

    /** Runs in the JobManager. It returns the lowest limit, or nothing while a subtask has not reported. */
    private static final class Lowest implements AggregateFunction<long[], HashMap<Long, long[]>, long[]> {

        private static final long serialVersionUID = 1L;

        @Override
        public HashMap<Long, long[]> createAccumulator() {
            return new HashMap<>();
        }

        @Override
        public HashMap<Long, long[]> add(long[] report, HashMap<Long, long[]> reports) {
            if (report.length > 0) {
                // Reports outlive a restart, which may have changed the parallelism.
                reports.values().removeIf(other -> other[PARALLELISM] != report[PARALLELISM]);
                reports.put(report[SUBTASK], report);
            }
            return reports;
        }

        @Override
        public long[] getResult(HashMap<Long, long[]> reports) {
            return reports.values().stream()
                    .filter(report -> report[PARALLELISM] == reports.size())
                    .mapToLong(report -> report[LIMIT])
                    .sorted()
                    .limit(1)
                    .toArray();
        }

        @Override
        public HashMap<Long, long[]> merge(HashMap<Long, long[]> one, HashMap<Long, long[]> other) {
            one.putAll(other);
            return one;
        }
    }
}
