package surecount.sink;

import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.Properties;
import org.junit.jupiter.api.Test;

class SharedAdminTest {

    private String bootstrap;

    private SharedAdmin share(String job, String batchSize) {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", bootstrap);
        properties.put("batch.size", batchSize);
        return new SharedAdmin(job, properties);
    }

    @Test
    void theSinksOfAJobShareAClientUntilTheLastOneEnds() throws Exception {
        try (var silent = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
            bootstrap = "127.0.0.1:" + silent.getLocalPort();
            Object first;
            try (SharedAdmin results = share("a", "1"); SharedAdmin ofOtherJob = share("b", "1")) {
                first = results.get();
                assertNotSame(first, ofOtherJob.get());
                for (int sink = 0; sink < 2; sink++) {
                    try (SharedAdmin rejects = share("a", "2")) {
                        assertSame(first, rejects.get());
                    }
                }
            }
            try (SharedAdmin restarted = share("a", "1")) {
                assertNotSame(first, restarted.get());
            }
        }
    }
}
