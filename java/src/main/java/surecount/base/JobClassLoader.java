package surecount.base;

import java.util.concurrent.TimeUnit;
import org.apache.flink.util.UserCodeClassLoader;

/**
 * Lets a TaskManager unload the classes of a job that has ended.
 *
 * <p>Flink deletes a job's Python files in a pool of threads, which tasks start as they end. Such a thread inherits the
 * job's class loader as its context class loader, and lives as long as the TaskManager.
 *
 * <p>A cancelled task does not wait for the threads of its Kafka clients. Once Flink has closed the class loader, they
 * cannot load the classes that they need to remove their metrics from JMX.
 */
public final class JobClassLoader {

    /** The TaskManager's main thread waits this long at most, which is well below a heartbeat's timeout. */
    private static final long WAIT_NS = TimeUnit.SECONDS.toNanos(2);

    private JobClassLoader() {}

    /**
     * Before Flink closes the class loader, waits for Kafka's threads, and takes it away from all others.
     *
     * <p>Each task calls this before its operators are opened, since a job may fail or be cancelled by then.
     */
    public static void releaseAtEnd(UserCodeClassLoader loader) {
        if (JobClassLoader.class.getClassLoader() != ClassLoader.getSystemClassLoader()) {
            ClassLoader ofJob = loader.asClassLoader();
            loader.registerReleaseHookIfAbsent(JobClassLoader.class.getName(), () -> release(ofJob));
        }
    }

    private static void release(ClassLoader ofJob) {
        long deadline = System.nanoTime() + WAIT_NS;
        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (thread.getContextClassLoader() == ofJob) {
                if (thread.getName().startsWith("kafka-")) {
                    await(thread, deadline);
                }
                thread.setContextClassLoader(ClassLoader.getSystemClassLoader());
            }
        }
    }

    private static void await(Thread thread, long deadline) {
        try {
            TimeUnit.NANOSECONDS.timedJoin(thread, deadline - System.nanoTime());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
