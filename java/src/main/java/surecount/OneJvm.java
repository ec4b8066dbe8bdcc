package surecount;

import java.util.Arrays;
import java.util.concurrent.CountDownLatch;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.configuration.TaskManagerOptions;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.plugin.PluginManager;
import org.apache.flink.core.plugin.PluginUtils;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.runtime.rpc.FatalErrorHandler;
import org.apache.flink.runtime.util.EnvironmentInformation;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A session cluster whose JobManager and TaskManager share one JVM, for {@code serve --with-job}.
 *
 * <p>They load and compile their classes once, and call each other without a network. Flink's own entry point for such
 * a cluster runs one application and ends, so it could take neither a deploy nor a recount.
 */
@SuppressWarnings("try") // the inherited close() may throw anything
public final class OneJvm extends MiniCluster {

    private static final Logger LOG = LoggerFactory.getLogger(OneJvm.class);

    private OneJvm(MiniClusterConfiguration configuration) {
        super(configuration);
    }

    /** The arguments are {@code --configDir FOLDER}, and then {@code -D KEY=VALUE} for each further setting. */
    public static void main(String[] arguments) {
        try {
            // The doctor reads the versions of a TaskManager from these lines.
            EnvironmentInformation.logEnvironmentInfo(LOG, "JobManager and TaskManager", arguments);
            Configuration settings = settings(arguments);
            PluginManager plugins = PluginUtils.createPluginManagerFromRootFolder(settings);
            FileSystem.initialize(settings, plugins);
            new OneJvm(new MiniClusterConfiguration.Builder()
                            .setConfiguration(settings)
                            .setPluginManager(plugins)
                            .setNumSlotsPerTaskManager(settings.get(TaskManagerOptions.NUM_TASK_SLOTS))
                            .build())
                    .start();
            new CountDownLatch(1).await(); // until a signal or a fatal error
        } catch (Throwable error) {
            halt(error);
        }
    }

    private static Configuration settings(String[] arguments) {
        Configuration settings = GlobalConfiguration.loadConfiguration(arguments[1]);
        Arrays.stream(arguments, 2, arguments.length)
                .filter(word -> !word.equals("-D"))
                .map(word -> word.split("=", 2))
                .forEach(setting -> settings.setString(setting[0], setting[1]));
        return settings;
    }

    // By default, a mini-cluster closes the part that has failed, and its process lives on.
    @Override
    protected FatalErrorHandler createJobManagerFatalErrorHandler() {
        return OneJvm::halt;
    }

    @Override
    protected FatalErrorHandler createTaskManagerFatalErrorHandler(int index) {
        return OneJvm::halt;
    }

    /** Ends as a kill does, which jobs survive. Shutdown hooks could wait for the thread that has failed. */
    private static void halt(Throwable error) {
        try {
            LOG.error("Fatal error, so the process ends", error);
        } finally {
            Runtime.getRuntime().halt(1);
        }
    }
}
