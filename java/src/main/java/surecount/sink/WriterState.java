package surecount.sink;

import java.io.DataInput;
import java.io.DataOutput;
import java.io.IOException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.connector.kafka.sink.KafkaWriterState;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import surecount.snapshots.Trailers;

/** The connector's state of one subtask's transactional ids. {@code reach} is null in snapshots up to 0.5.0. */
record WriterState(KafkaWriterState ids, Reach reach) {

    /**
     * How far a writer's output goes at a snapshot.
     *
     * @param start the id of the {@code Start} that has taken the snapshot
     * @param atMs the time of the snapshot
     * @param ends for each partition, an offset after all the writer's records, and before all its later ones
     * @param producerIds those that the writer has used, which Kafka may forget
     */
    record Reach(String start, long atMs, Lease lease, Map<Integer, Long> ends, Set<Long> producerIds) {

        void write(DataOutput out) throws IOException {
            out.writeUTF(start);
            out.writeLong(atMs);
            out.writeUTF(lease.id());
            out.writeLong(lease.producerId());
            out.writeInt(lease.epoch());
            out.writeInt(ends.size());
            for (var end : ends.entrySet()) {
                out.writeInt(end.getKey());
                out.writeLong(end.getValue());
            }
            out.writeInt(producerIds.size());
            for (long producerId : producerIds) {
                out.writeLong(producerId);
            }
        }

        static Reach read(DataInput in) throws IOException {
            String start = in.readUTF();
            long atMs = in.readLong();
            Lease lease = new Lease(in.readUTF(), in.readLong(), in.readInt());
            Map<Integer, Long> ends = new HashMap<>();
            for (int left = in.readInt(); left > 0; left--) {
                ends.put(in.readInt(), in.readLong());
            }
            Set<Long> producerIds = new HashSet<>();
            for (int left = in.readInt(); left > 0; left--) {
                producerIds.add(in.readLong());
            }
            return new Reach(start, atMs, lease, ends, producerIds);
        }
    }

    /** Returns whether a transactional id of the sink is of this state's subtask, also at a higher parallelism. */
    boolean owns(String transactionalId) {
        int subtask = subtaskOf(ids.getTransactionalIdPrefix(), transactionalId);
        return subtask >= 0 && subtask % ids.getTotalNumberOfOwnedSubtasks() == ids.getOwnedSubtaskId();
    }

    /** Returns the subtask in a transactional id, or -1 if it is not of the sink with this prefix. */
    static int subtaskOf(String prefix, String transactionalId) {
        Matcher id = Pattern.compile(Pattern.quote(prefix) + "-(\\d{1,9})-\\d+").matcher(transactionalId);
        return id.matches() ? Integer.parseInt(id.group(1)) : -1;
    }

    /** Adds the reach to the connector's bytes. */
    static final class Serializer implements SimpleVersionedSerializer<WriterState> {

        private final SimpleVersionedSerializer<KafkaWriterState> connector;

        Serializer(SimpleVersionedSerializer<KafkaWriterState> connector) {
            this.connector = connector;
        }

        @Override
        public int getVersion() {
            return connector.getVersion();
        }

        @Override
        public byte[] serialize(WriterState state) throws IOException {
            return Trailers.append(connector.serialize(state.ids()), state.reach()::write);
        }

        @Override
        public WriterState deserialize(int version, byte[] bytes) throws IOException {
            KafkaWriterState ids = connector.deserialize(version, bytes);
            DataInput facts = Trailers.of(bytes, connector.serialize(ids));
            return new WriterState(ids, facts == null ? null : Reach.read(facts));
        }
    }
}
