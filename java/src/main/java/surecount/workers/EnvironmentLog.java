package surecount.workers;

import org.slf4j.LoggerFactory;

/**
 * Keeps the TaskManager's environment variables, with their passwords and keys, out of its log.
 *
 * <p>Beam logs all of them when a Python worker ends. A job cannot change the log settings in the cluster's files.
 */
public final class EnvironmentLog {

    private static final String LOGGER = "org.apache.beam.runners.fnexecution.control.DefaultJobBundleFactory";

    private EnvironmentLog() {}

    /** Lets that logger write only errors. By reflection, since a cluster may use another library than log4j. */
    public static void silence() {
        if (!LoggerFactory.getLogger(LOGGER).isWarnEnabled()) {
            return;
        }
        try {
            Class<?> level = Class.forName("org.apache.logging.log4j.Level");
            Class.forName("org.apache.logging.log4j.core.config.Configurator")
                    .getMethod("setLevel", String.class, level)
                    .invoke(null, LOGGER, level.getField("ERROR").get(null));
        } catch (ReflectiveOperationException | LinkageError e) {
            LoggerFactory.getLogger(EnvironmentLog.class)
                    .warn("{} logs all environment variables: set its level to ERROR ({})", LOGGER, e.toString());
        }
    }
}
