package surecount.workers;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.api.common.TaskInfo;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.streaming.runtime.tasks.OperatorChain;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import surecount.base.Internals;

/**
 * Fails a task when a channel to one of its Python workers is lost. Beam would let the task or the worker wait forever.
 *
 * <p>A thread looks at the channels, so records pay nothing. It never measures how long Python takes: a function may
 * wait on purpose. An operator after the Python operator owns the watch, since Flink closes a chain from its end.
 */
public final class ChannelWatch {

    private static final Logger LOG = LoggerFactory.getLogger(ChannelWatch.class);
    /** The pause between two looks grows from the first to the longest. Each task of a slot looks at its worker. */
    private static final long FIRST_PAUSE_MS = 200;

    private static final long LONGEST_PAUSE_MS = 1_000;
    private static final long PAUSE_STEP_MS = 10;
    /** gRPC notes the cause just after the end of a stream, and a dead worker's streams end one by one. */
    private static final long SETTLE_MS = 50;
    private static final String SWITCH = "surecount.replace-internals";
    private static final Set<ChannelWatch> OPEN = ConcurrentHashMap.newKeySet();

    private final StreamTask<?, ?> task;
    private final Environment environment;
    private final Thread thread = new Thread(this::run, "surecount-channel-watch");
    private final Set<PythonWorker> workers = ConcurrentHashMap.newKeySet();
    private final Set<PythonWorker> lost = ConcurrentHashMap.newKeySet();
    private volatile boolean isClosed;

    private ChannelWatch(StreamTask<?, ?> task) {
        this.task = task;
        environment = task.getEnvironment();
    }

    /**
     * Watches the workers of all Python operators in a task, also those that open later. Throws IllegalStateException
     * if Flink lacks a private part that the task needs.
     */
    public static ChannelWatch start(StreamTask<?, ?> task) {
        ChannelWatch watch = new ChannelWatch(task);
        Internals.require("operators", ChannelWatch.class.getClassLoader());
        try {
            Internals.require("channels", watch.environment.getUserCodeClassLoader().asClassLoader());
        } catch (IllegalStateException missing) {
            if (watch.isRequired()) {
                throw missing;
            }
            LOG.warn("The channels to Python are not watched: {}", missing.getMessage());
            watch.isClosed = true;
            return watch;
        }
        OPEN.add(watch);
        watch.thread.setDaemon(true);
        watch.thread.start();
        return watch;
    }

    /** With another version of PyFlink, the switch lets a job run without the watch. A user's job has no switch. */
    private boolean isRequired() {
        return "true".equals(task.getExecutionConfig().getGlobalJobParameters().toMap().get(SWITCH));
    }

    /** Ends the watch, and discards broken workers. The task may have failed on one before the thread saw it. */
    public void close() {
        if (isClosed) {
            return;
        }
        isClosed = true;
        OPEN.remove(this);
        thread.interrupt();
        try {
            findWorkers();
            for (PythonWorker worker : workers) {
                Optional<String> loss = loss(worker);
                loss.ifPresent(why -> failAllTasksOf(worker, why));
                if (loss.isPresent() || lost.contains(worker)) {
                    worker.discard();
                }
                note(worker).toFile().delete();
            }
        } catch (Exception e) {
            LOG.warn("Cannot discard a broken Python worker", e);
        }
    }

    private void run() {
        try {
            for (long pauseMs = FIRST_PAUSE_MS; !isClosed && lost.isEmpty(); pauseMs += PAUSE_STEP_MS) {
                Thread.sleep(Math.min(pauseMs, LONGEST_PAUSE_MS));
                look();
            }
        } catch (InterruptedException closed) {
            // Nothing is left to watch.
        } catch (Throwable error) {
            LOG.warn("Cannot watch the channels to Python", error);
            if (!isClosed && (error instanceof Error || isRequired())) {
                environment.failExternally(error);
            }
        }
    }

    private void look() throws Exception {
        findWorkers();
        for (PythonWorker worker : workers) {
            if (loss(worker).isPresent()) {
                Thread.sleep(SETTLE_MS);
                loss(worker).ifPresent(why -> failAllTasksOf(worker, why));
            }
        }
    }

    private synchronized void findWorkers() {
        OperatorChain<?, ?> chain = Internals.get(task, "operatorChain");
        if (chain != null) {
            for (StreamOperatorWrapper<?, ?> operator : chain.getAllOperators()) {
                PythonWorker.of(operator.getStreamOperator()).ifPresent(workers::add);
            }
        }
    }

    /** The first task to end discards the worker. The others would fail on that, and might report it as the cause. */
    private static void failAllTasksOf(PythonWorker worker, String loss) {
        for (ChannelWatch watch : OPEN) {
            if (watch.workers.contains(worker) && watch.lost.add(worker)) {
                watch.environment.failExternally(new IOException(loss));
            }
        }
    }

    private Optional<String> loss(PythonWorker worker) throws Exception {
        Path note = note(worker);
        return note.toFile().exists() ? Optional.of(Files.readString(note)) : worker.loss();
    }

    /** A stream stays open if its thread in the worker dies. Then {@code surecount/_workers/channels.py} writes this file. */
    private Path note(PythonWorker worker) {
        TaskInfo info = environment.getTaskInfo();
        return Path.of(worker.folder, "surecount-lost-" + info.getIndexOfThisSubtask() + "-" + info.getAttemptNumber());
    }
}
