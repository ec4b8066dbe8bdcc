package surecount.workers;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.api.common.TaskInfo;
import org.apache.flink.metrics.MetricGroup;

/**
 * Reports why a subtask's decoding waits, as two gauges. PyFlink sends neither rows nor metrics while a function runs,
 * so the Python worker keeps a file meanwhile ({@code surecount/engine/decoding/patience.py}). It has two lines: since
 * when, in ms since 1970, and why.
 */
public final class WaitNote {

    private final Path file;

    public WaitNote(String name, TaskInfo task, MetricGroup metrics) {
        String folder = System.getenv().getOrDefault("TMPDIR", "");
        file = Path.of(
                folder.isEmpty() ? "/tmp" : folder,
                name + "-" + task.getIndexOfThisSubtask() + "-" + task.getAttemptNumber());
        metrics.gauge("decodingWaitsMs", this::waitedMs);
        metrics.gauge("decodingWaitsFor", () -> lines()[1]);
    }

    private long waitedMs() {
        String since = lines()[0];
        return since.matches("[0-9]{1,18}") ? Math.max(1, System.currentTimeMillis() - Long.parseLong(since)) : 0;
    }

    private String[] lines() {
        try {
            return (Files.readString(file) + "\n").split("\n", -1);
        } catch (IOException e) {
            return new String[] {"", ""};
        }
    }

    /** Removes the file of a worker that was ended while it waited. */
    public void close() {
        file.toFile().delete();
    }
}
