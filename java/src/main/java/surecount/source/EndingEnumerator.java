package surecount.source;

import java.io.IOException;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.function.BiConsumer;
import org.apache.flink.api.connector.source.SplitEnumerator;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.connector.kafka.source.enumerator.KafkaSourceEnumState;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.util.function.FunctionWithException;

/**
 * Lets a restored bounded source end. The connector tells its readers that no more splits follow only if it has found
 * a new partition. This tells them as soon as the connector has no question to Kafka open.
 *
 * <p>Flink calls all methods and handlers in one thread.
 */
final class EndingEnumerator implements SplitEnumerator<KafkaPartitionSplit, KafkaSourceEnumState> {

    interface Restore
            extends FunctionWithException<
                    SplitEnumeratorContext<KafkaPartitionSplit>,
                    SplitEnumerator<KafkaPartitionSplit, KafkaSourceEnumState>,
                    Exception> {}

    private final SplitEnumeratorContext<KafkaPartitionSplit> context;
    private final SplitEnumerator<KafkaPartitionSplit, KafkaSourceEnumState> enumerator;
    private int openQuestions;

    @SuppressWarnings("unchecked")
    EndingEnumerator(SplitEnumeratorContext<KafkaPartitionSplit> context, Restore restore) throws Exception {
        this.context = context;
        InvocationHandler counting = (proxy, method, arguments) -> {
            if (method.getName().equals("callAsync")) {
                arguments[1] = counted((BiConsumer<Object, Throwable>) arguments[1]);
            }
            try {
                return method.invoke(context, arguments);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        };
        Class<?> type = SplitEnumeratorContext.class;
        Object counted = Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, counting);
        enumerator = restore.apply((SplitEnumeratorContext<KafkaPartitionSplit>) counted);
    }

    private BiConsumer<Object, Throwable> counted(BiConsumer<Object, Throwable> handler) {
        openQuestions++;
        return (answer, failure) -> {
            handler.accept(answer, failure); // it may ask again
            openQuestions--;
            context.registeredReaders().keySet().forEach(this::endIfAssigned);
        };
    }

    private void endIfAssigned(int subtask) {
        if (openQuestions == 0) {
            context.signalNoMoreSplits(subtask);
        }
    }

    @Override
    public void start() {
        enumerator.start();
    }

    @Override
    public void addReader(int subtask) {
        enumerator.addReader(subtask);
        endIfAssigned(subtask);
    }

    @Override
    public void handleSplitRequest(int subtask, String host) {
        enumerator.handleSplitRequest(subtask, host);
    }

    @Override
    public void addSplitsBack(List<KafkaPartitionSplit> splits, int subtask) {
        enumerator.addSplitsBack(splits, subtask);
    }

    @Override
    public KafkaSourceEnumState snapshotState(long checkpoint) throws Exception {
        return enumerator.snapshotState(checkpoint);
    }

    @Override
    public void close() throws IOException {
        enumerator.close();
    }
}
