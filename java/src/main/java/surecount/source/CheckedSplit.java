package surecount.source;

import java.io.IOException;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import surecount.batches.LastRecord;
import surecount.snapshots.Trailers;

/** A split in a snapshot, with its {@link LastRecord}. Splits without a record read, and those up to 0.5.0, are plain. */
final class CheckedSplit extends KafkaPartitionSplit {

    final LastRecord last;

    /** The id of the {@code Start} that has taken the snapshot. */
    final String start;

    CheckedSplit(KafkaPartitionSplit split, LastRecord last, String start) {
        super(split.getTopicPartition(), split.getStartingOffset(), split.getStoppingOffset().orElse(NO_STOPPING_OFFSET));
        this.last = last;
        this.start = start;
    }

    /** Adds the last record to the connector's bytes. */
    static final class Serializer implements SimpleVersionedSerializer<KafkaPartitionSplit> {

        private final SimpleVersionedSerializer<KafkaPartitionSplit> connector;

        Serializer(SimpleVersionedSerializer<KafkaPartitionSplit> connector) {
            this.connector = connector;
        }

        @Override
        public int getVersion() {
            return connector.getVersion();
        }

        @Override
        public byte[] serialize(KafkaPartitionSplit split) throws IOException {
            byte[] bytes = connector.serialize(split);
            if (!(split instanceof CheckedSplit checked)) {
                return bytes;
            }
            return Trailers.append(bytes, out -> {
                out.writeLong(checked.last.offset());
                out.writeLong(checked.last.digest());
                out.writeUTF(checked.start);
            });
        }

        @Override
        public KafkaPartitionSplit deserialize(int version, byte[] bytes) throws IOException {
            KafkaPartitionSplit split = connector.deserialize(version, bytes);
            var in = Trailers.of(bytes, connector.serialize(split));
            return in == null ? split : new CheckedSplit(split, new LastRecord(in.readLong(), in.readLong()), in.readUTF());
        }
    }
}
