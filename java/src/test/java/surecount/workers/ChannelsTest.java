package surecount.workers;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Phaser;
import java.util.concurrent.TimeUnit;
import org.apache.beam.model.fnexecution.v1.BeamFnApi.Elements;
import org.apache.beam.model.fnexecution.v1.BeamFnApi.StateRequest;
import org.apache.beam.model.fnexecution.v1.BeamFnApi.StateResponse;
import org.apache.beam.model.fnexecution.v1.BeamFnDataGrpc;
import org.apache.beam.model.fnexecution.v1.BeamFnStateGrpc;
import org.apache.beam.runners.fnexecution.data.GrpcDataService;
import org.apache.beam.runners.fnexecution.state.GrpcStateService;
import org.apache.beam.sdk.fn.stream.OutboundObserverFactory;
import org.apache.beam.vendor.grpc.v1p69p0.io.grpc.CallOptions;
import org.apache.beam.vendor.grpc.v1p69p0.io.grpc.ClientCall;
import org.apache.beam.vendor.grpc.v1p69p0.io.grpc.ManagedChannel;
import org.apache.beam.vendor.grpc.v1p69p0.io.grpc.Metadata;
import org.apache.beam.vendor.grpc.v1p69p0.io.grpc.Server;
import org.apache.beam.vendor.grpc.v1p69p0.io.grpc.netty.NettyChannelBuilder;
import org.apache.beam.vendor.grpc.v1p69p0.io.grpc.netty.NettyServerBuilder;
import org.apache.beam.vendor.grpc.v1p69p0.io.grpc.stub.StreamObserver;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import surecount.base.Internals;

/** Beam's real services on a loopback server. The test is their worker. */
class ChannelsTest {

    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final GrpcStateService state = GrpcStateService.create();
    private final GrpcDataService data = GrpcDataService.create(null, threads, OutboundObserverFactory.serverDirect());
    private Server server;
    private ManagedChannel connection;

    @BeforeEach
    void connect() throws Exception {
        InetAddress loopback = InetAddress.getLoopbackAddress();
        server = NettyServerBuilder.forAddress(new InetSocketAddress(loopback, 0))
                .addService(state)
                .addService(data)
                .build()
                .start();
        connection = NettyChannelBuilder.forAddress(new InetSocketAddress(loopback, server.getPort()))
                .usePlaintext()
                .build();
    }

    @AfterEach
    void disconnect() {
        connection.shutdownNow();
        server.shutdownNow();
        threads.shutdownNow();
    }

    @Test
    void nothingIsLostBeforeAWorkerConnects() throws Exception {
        assertEquals(Optional.empty(), Channels.stateLoss(state));
        assertEquals(Optional.empty(), Channels.dataLoss(data));
    }

    @ParameterizedTest
    @ValueSource(strings = {"cancel", "complete", "disconnect"})
    void eachEndOfAStateStreamIsALoss(String how) throws Exception {
        end(openState(), how);
        assertTrue(await(() -> Channels.stateLoss(state)).startsWith("lost the state channel to the Python worker: "));
    }

    @ParameterizedTest
    @ValueSource(strings = {"cancel", "complete", "disconnect"})
    void eachEndOfADataStreamIsALoss(String how) throws Exception {
        end(openData(), how);
        assertTrue(await(() -> Channels.dataLoss(data)).startsWith("lost the data channel to the Python worker: "));
    }

    @Test
    void anErrorInAThreadOfGrpcIsTheCause() throws Exception {
        state.registerForProcessBundleInstructionId("full", request -> {
            // gRPC throws it again, which would be printed in each build.
            Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {});
            throw new OutOfMemoryError("made by a test");
        });
        openState().onNext(StateRequest.newBuilder().setInstructionId("full").build());
        Callable<Optional<String>> withCause = () -> Channels.stateLoss(state).filter(loss -> loss.contains("Error"));
        assertEquals(
                "lost the state channel to the Python worker: java.lang.OutOfMemoryError: made by a test",
                await(withCause));
    }

    @Test
    void aSenderThatWaitsOnALostStreamIsReleased() throws Exception {
        var unread = connection.newCall(BeamFnDataGrpc.getDataMethod(), CallOptions.DEFAULT);
        unread.start(new ClientCall.Listener<>() {}, new Metadata());
        Object multiplexer = Internals.<Future<?>>get(data, "connectedClient").get(20, TimeUnit.SECONDS);
        StreamObserver<Elements> outbound = Internals.get(multiplexer, "outboundObserver");
        var piece = Elements.Data.newBuilder().setInstructionId("x".repeat(50_000));
        Elements large = Elements.newBuilder().addData(piece).build();
        Thread sender = new Thread(() -> {
            while (!Internals.<Phaser>get(outbound, "phaser").isTerminated()) {
                outbound.onNext(large);
            }
        });
        sender.setDaemon(true);
        sender.setUncaughtExceptionHandler((thread, cancelled) -> {});
        sender.start();
        await(() -> Optional.of("waits").filter(any -> sender.getState() == Thread.State.TIMED_WAITING));
        unread.cancel("by a test", null);
        await(() -> Channels.dataLoss(data));
        Channels.releaseSenders(data);
        sender.join(20_000);
        assertEquals(Thread.State.TERMINATED, sender.getState());
    }

    private StreamObserver<StateRequest> openState() throws Exception {
        var answers = new First<StateResponse>();
        StreamObserver<StateRequest> requests = BeamFnStateGrpc.newStub(connection).state(answers);
        requests.onNext(StateRequest.getDefaultInstance());
        answers.get(20, TimeUnit.SECONDS);
        assertEquals(Optional.empty(), Channels.stateLoss(state));
        return requests;
    }

    private StreamObserver<Elements> openData() throws Exception {
        StreamObserver<Elements> outputs = BeamFnDataGrpc.newStub(connection).data(new First<>());
        Internals.<Future<?>>get(data, "connectedClient").get(20, TimeUnit.SECONDS);
        assertEquals(Optional.empty(), Channels.dataLoss(data));
        return outputs;
    }

    private void end(StreamObserver<?> stream, String how) {
        if (how.equals("cancel")) {
            stream.onError(new IllegalStateException("cancelled by a test"));
        } else if (how.equals("complete")) {
            stream.onCompleted();
        } else {
            connection.shutdownNow();
        }
    }

    private static String await(Callable<Optional<String>> condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(20);
        while (condition.call().isEmpty()) {
            assertTrue(System.nanoTime() < deadline, "waited 20 s");
            Thread.sleep(5);
        }
        return condition.call().orElseThrow();
    }

    /** The first message of a stream. */
    private static final class First<T> extends CompletableFuture<T> implements StreamObserver<T> {

        @Override
        public void onNext(T message) {
            complete(message);
        }

        @Override
        public void onError(Throwable error) {}

        @Override
        public void onCompleted() {}
    }
}
