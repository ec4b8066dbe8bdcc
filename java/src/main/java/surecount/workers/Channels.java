package surecount.workers;

import java.util.Collection;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.Phaser;
import java.util.stream.Stream;
import surecount.base.Internals;

/**
 * Tells why a gRPC stream between the TaskManager and a Python worker has ended. Empty while it is open, and before
 * the worker has connected.
 *
 * <p>Beam's services only log such an end, and offer no listener. So this reads the private fields of Beam and gRPC.
 * {@code surecount/cluster/flink/lost_channels.py} recognizes the texts.
 */
final class Channels {

    /** gRPC's words for an Error while it copies a message to direct memory. It does not keep the Error. */
    private static final String SEND_FAILED = "sendMessage() failed with Error";

    private Channels() {}

    /** Takes Beam's {@code GrpcStateService}. */
    static Optional<String> stateLoss(Object service) {
        Collection<?> clients = Internals.get(service, "clients");
        return clients.stream()
                .flatMap(client -> end(Internals.get(client, "outboundObserver")).stream())
                .findFirst()
                .map(why -> loss("state", why));
    }

    /** Takes Beam's {@code GrpcDataService}. Timers use its stream, too. */
    static Optional<String> dataLoss(Object service) throws InterruptedException, ExecutionException {
        return dataSender(service)
                .flatMap(sender -> end(Internals.get(sender, "outboundObserver")))
                .map(why -> loss("data", why));
    }

    /** Wakes the threads that wait for room in a data stream. They hold a lock that closing the service needs. */
    static void releaseSenders(Object service) throws InterruptedException, ExecutionException {
        dataSender(service).ifPresent(sender -> Internals.<Phaser>get(sender, "phaser").forceTermination());
    }

    private static Optional<Object> dataSender(Object service) throws InterruptedException, ExecutionException {
        Future<?> client = Internals.get(service, "connectedClient");
        boolean isConnected = client.isDone() && !client.isCancelled();
        return isConnected ? Optional.of(Internals.get(client.get(), "outboundObserver")) : Optional.empty();
    }

    /** Takes Beam's {@code FnApiControlClient}. A worker's process ends with this stream, and the other way round. */
    static Optional<String> controlLoss(Object client) {
        return end(Internals.at(client, "requestReceiver.underlying"))
                .map(why -> loss("control", "the worker has ended (" + why + ")"));
    }

    private static String loss(String channel, String why) {
        return "lost the " + channel + " channel to the Python worker: " + why;
    }

    private static Optional<String> end(Object observer) {
        Object call = call(observer);
        Object stream = Internals.get(call, "stream");
        Object transport = Internals.get(stream, "state");
        // Without direct memory, Netty may fail to close a connection that it has given up.
        Throwable broken = Internals.at(transport, "handler.connectionError");
        boolean hasEnded = broken != null
                || Internals.<Boolean>get(stream, "outboundClosed")
                || Internals.<Boolean>get(transport, "endOfStream")
                || Internals.<Boolean>get(transport, "listenerClosed");
        if (!hasEnded) {
            return Optional.empty();
        }
        String description = Internals.at(transport, "closedStatus.description");
        if (description != null && description.contains(SEND_FAILED)) {
            return Optional.of("the TaskManager had no direct buffer memory for a message");
        }
        Throwable thrown = Internals.at(transport, "closedStatus.cause");
        Throwable cancelled = Internals.at(call, "context.cancellationCause");
        return Stream.of(thrown, broken, cancelled)
                .filter(error -> error != null)
                .map(Channels::innermost)
                .findFirst()
                .or(() -> Optional.of("its stream was closed"));
    }

    /** PyFlink wraps the call of a data stream. */
    private static Object call(Object observer) {
        Object call = Internals.get(observer, "call");
        return call.getClass().getSimpleName().equals("ServerCallImpl") ? call : Internals.get(call, "delegate");
    }

    private static String innermost(Throwable error) {
        if (error.getCause() != null) {
            return innermost(error.getCause());
        }
        return error.toString().replaceFirst("^org\\.apache\\.beam\\.vendor\\.\\S+: ", "");
    }
}
