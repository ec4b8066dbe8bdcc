package surecount;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.net.InetSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Path;
import org.apache.flink.util.NetUtils;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class LoopbackTest {

    /** Opens a server as gRPC does, and prints its address and the arguments. */
    public static final class Server {

        public static void main(String[] arguments) throws Exception {
            try (ServerSocketChannel server = ServerSocketChannel.open().bind(new InetSocketAddress(0))) {
                InetSocketAddress address = (InetSocketAddress) server.getLocalAddress();
                assertNotEquals(NetUtils.getWildcardIPAddress(), address.getAddress().getHostAddress());
                System.out.print(address.getAddress().getHostAddress() + " " + String.join(" ", arguments));
            }
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aServerThatNamesOnlyItsPortListensOnLoopback(boolean onlyIpv4) throws Exception {
        Process jvm = new ProcessBuilder(
                        Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                        "--add-opens=java.base/java.net=ALL-UNNAMED",
                        "-Djava.net.preferIPv4Stack=" + onlyIpv4,
                        "-cp",
                        System.getProperty("java.class.path"),
                        Loopback.class.getName(),
                        Server.class.getName(),
                        "one",
                        "two")
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();
        assertEquals("127.0.0.1 one two", new String(jvm.getInputStream().readAllBytes()));
    }
}
