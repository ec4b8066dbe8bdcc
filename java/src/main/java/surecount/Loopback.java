package surecount;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.Arrays;
import org.apache.flink.util.NetUtils;
import surecount.base.Internals;

/**
 * Starts a JobManager or TaskManager of a local stack, so that a server that names only its port listens on loopback.
 *
 * <p>Beam's gRPC servers for Python workers and Flink's reporter for Prometheus are such servers, and no setting gives
 * them an address. They get the JDK's "any local address", so this replaces that one. Servers that name an address and
 * TCP connections to other machines are not affected. A UDP socket without an address reaches only this machine.
 */
public final class Loopback {

    private Loopback() {}

    /** The arguments are the name of the real main class, and its arguments. */
    public static void main(String[] arguments) throws Throwable {
        replaceAnyAddress();
        Class<?> main = Class.forName(arguments[0]);
        MethodHandles.publicLookup()
                .findStatic(main, "main", MethodType.methodType(void.class, String[].class))
                .invokeExact(Arrays.copyOfRange(arguments, 1, arguments.length));
    }

    private static void replaceAnyAddress() {
        // Flink notes this address once. If a server has it, clients are sent to the machine's name instead, which
        // may be another address, or none.
        NetUtils.getWildcardIPAddress();
        InetAddress loopback = InetAddress.getLoopbackAddress();
        Object addresses = Internals.get(loopback, "impl");
        Internals.set(addresses, "anyLocalAddress", loopback);
        if (!new InetSocketAddress(0).getAddress().isLoopbackAddress()) {
            throw new IllegalStateException("with this version of Java, servers would listen on all interfaces");
        }
    }
}
