import org.apache.flink.util.FatalExitExceptionHandler;

/** An agent that lets one thread of a running JobManager or TaskManager fail. See test_fatal_errors.py. */
public final class FatalFault {

    public static void agentmain(String fault) {
        Thread thread = new Thread(() -> {
            try {
                Thread.sleep(1_000); // so that jcmd gets its answer
            } catch (InterruptedException e) {
                return;
            }
            switch (fault) {
                case "bug" -> throw new IllegalStateException("made by a test");
                case "direct_memory" -> throw new OutOfMemoryError("Direct buffer memory, made by a test");
                default -> System.out.println(new long[1 << 30].length); // 8 GiB, more than the heap has
            }
        });
        if (!fault.equals("heap")) { // as in Flink's thread pools; the threads of libraries have no such handler
            thread.setUncaughtExceptionHandler(FatalExitExceptionHandler.INSTANCE);
        }
        thread.start();
    }
}
