package surecount;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.jar.Attributes;
import java.util.jar.JarOutputStream;
import java.util.jar.Manifest;
import org.apache.flink.util.FatalExitExceptionHandler;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** {@code tests/real/own_stacks/test_fatal_errors.py} has real JobManagers and TaskManagers. */
class FatalErrorsTest {

    /** Lets a thread fail as those of Flink do. It exits with 0 if it survives that. */
    public static final class Server {

        public static void main(String[] arguments) throws InterruptedException {
            Thread thread = new Thread(() -> {
                throw new OutOfMemoryError("made by a test");
            });
            thread.setUncaughtExceptionHandler(FatalExitExceptionHandler.INSTANCE);
            thread.start();
            thread.join();
        }
    }

    @Test
    void aFatalErrorEndsTheProcessWithFlinksExitCode(@TempDir Path folder) throws Exception {
        // The real jar is packed after the tests.
        Manifest manifest = new Manifest();
        manifest.getMainAttributes().put(Attributes.Name.MANIFEST_VERSION, "1.0");
        manifest.getMainAttributes().putValue("Premain-Class", FatalErrors.class.getName());
        manifest.getMainAttributes().putValue("Can-Retransform-Classes", "true");
        Path agent = folder.resolve("agent.jar");
        new JarOutputStream(Files.newOutputStream(agent), manifest).close();

        Process jvm = new ProcessBuilder(
                        Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                        "-javaagent:" + agent,
                        "-cp",
                        System.getProperty("java.class.path"),
                        Server.class.getName())
                .redirectErrorStream(true)
                .start();
        String printed = new String(jvm.getInputStream().readAllBytes());
        assertEquals(FatalExitExceptionHandler.EXIT_CODE & 0xff, jvm.waitFor(), printed);
    }
}
