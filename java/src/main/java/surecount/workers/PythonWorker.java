package surecount.workers;

import java.util.Collection;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import surecount.base.Internals;

/**
 * The TaskManager's end of a Python worker, which the operators of a slot share.
 *
 * <p>It names no class of PyFlink or Beam, whose jar may be in another class loader.
 */
final class PythonWorker {

    private static final String OPERATOR =
            "org.apache.flink.streaming.api.operators.python.process.AbstractExternalPythonFunctionOperator";

    /** Beam's {@code DefaultJobBundleFactory}, which starts workers and keeps them. */
    private final Object factory;
    /** Beam's {@code WrappedSdkHarnessClient}. */
    private final Object client;
    /** The job's folder of Python files. Workers know it as {@code BOOT_LOG_DIR}. */
    final String folder;

    private PythonWorker(Object runner, Object stage) {
        factory = Internals.get(stage, "this$0");
        client = Internals.at(stage, "currentClient.wrappedClient");
        folder = Internals.at(runner, "environmentManager.resource.baseDirectory");
    }

    /** Returns the worker of an operator. Empty unless it is a Python operator, and open. */
    static Optional<PythonWorker> of(Object operator) {
        return runner(operator).flatMap(runner -> Optional.ofNullable(Internals.at(runner, "stageBundleFactory"))
                .map(stage -> new PythonWorker(runner, stage)));
    }

    private static Optional<Object> runner(Object operator) {
        for (Class<?> type = operator.getClass(); type != null; type = type.getSuperclass()) {
            if (type.getName().equals(OPERATOR)) {
                return Optional.ofNullable(Internals.get(operator, "pythonFunctionRunner"));
            }
        }
        return Optional.empty();
    }

    /** Tells which channel is lost, and why. Empty if all work, or if Beam itself stops the worker. */
    Optional<String> loss() throws Exception {
        Optional<String> state = Channels.stateLoss(Internals.at(client, "serverInfo.stateServer.service"));
        Optional<String> data = Channels.dataLoss(Internals.at(client, "serverInfo.dataServer.service"));
        // Read last and told first: a worker that has ended explains the other two.
        Optional<String> control = Channels.controlLoss(Internals.at(client, "client.fnApiControlClient"));
        boolean isInUse = Internals.<AtomicInteger>get(client, "bundleRefCount").get() > 0;
        return isInUse ? control.or(() -> state).or(() -> data) : Optional.empty();
    }

    /**
     * Stops the worker, and lets Beam start another for the next bundle. Open bundles fail.
     *
     * <p>Beam keeps a worker while any task of the slot runs. A task that restarts alone would get the broken one.
     */
    void discard() throws Exception {
        for (Object entry : Internals.<Collection<?>>get(factory, "environmentCaches")) {
            Internals.<Map<?, ?>>at(entry, "cache.localCache").values().remove(client);
        }
        // Beam would release it once more at the end, and fail.
        Internals.<Collection<?>>get(factory, "evictedActiveClients").remove(client);
        Channels.releaseSenders(Internals.at(client, "serverInfo.dataServer.service"));
        Internals.call(client, "close");
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof PythonWorker && ((PythonWorker) other).client == client;
    }

    @Override
    public int hashCode() {
        return System.identityHashCode(client);
    }
}
