package surecount.sink;

import java.io.IOException;
import java.util.Collection;
import java.util.List;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A sink's writer that can always be closed.
 *
 * <p>If a failed task cannot be closed, Flink ends the TaskManager with all its jobs. Kafka's writer throws there if
 * more records than those that made the task fail were refused, as for a producer that another one has fenced. No
 * record depends on that: a transaction is only committed after a flush has succeeded.
 */
class ClosingWriter<T, S, C> implements StatefulSinkWriter<T, S>, CommittingSinkWriter<T, C> {

    private static final Logger LOG = LoggerFactory.getLogger(ClosingWriter.class);

    private final StatefulSinkWriter<T, S> stateful;
    private final CommittingSinkWriter<T, C> committing;

    /** Both arguments are the same writer. */
    ClosingWriter(StatefulSinkWriter<T, S> stateful, CommittingSinkWriter<T, C> committing) {
        this.stateful = stateful;
        this.committing = committing;
    }

    @Override
    public void write(T element, Context context) throws IOException, InterruptedException {
        stateful.write(element, context);
    }

    @Override
    public void flush(boolean endOfInput) throws IOException, InterruptedException {
        stateful.flush(endOfInput);
    }

    @Override
    public void writeWatermark(Watermark watermark) throws IOException, InterruptedException {
        stateful.writeWatermark(watermark);
    }

    @Override
    public List<S> snapshotState(long checkpointId) throws IOException {
        return stateful.snapshotState(checkpointId);
    }

    @Override
    public Collection<C> prepareCommit() throws IOException, InterruptedException {
        return committing.prepareCommit();
    }

    @Override
    public void close() {
        try {
            stateful.close();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (Exception e) {
            LOG.warn("The writer was closed after records were refused.", e);
        }
    }
}
