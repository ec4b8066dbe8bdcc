package surecount.sink;

import java.io.IOException;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import surecount.snapshots.Trailers;

/** A transaction that waits for its commit, with its {@link Extent}. Snapshots up to 0.5.0 lack the extent. */
final class Transaction extends KafkaCommittable {

    private final Extent extent;

    Transaction(KafkaCommittable prepared, Extent extent) {
        super(
                prepared.getProducerId(),
                prepared.getEpoch(),
                prepared.getTransactionalId(),
                prepared.getProducer().orElse(null));
        this.extent = extent;
    }

    /** Returns null if the extent is not known. */
    static Extent extentOf(KafkaCommittable committable) {
        return committable instanceof Transaction transaction ? transaction.extent : null;
    }

    /** Adds the extent to the connector's bytes. */
    static final class Serializer implements SimpleVersionedSerializer<KafkaCommittable> {

        private final SimpleVersionedSerializer<KafkaCommittable> connector;

        Serializer(SimpleVersionedSerializer<KafkaCommittable> connector) {
            this.connector = connector;
        }

        @Override
        public int getVersion() {
            return connector.getVersion();
        }

        @Override
        public byte[] serialize(KafkaCommittable committable) throws IOException {
            byte[] bytes = connector.serialize(committable);
            Extent extent = extentOf(committable);
            return extent == null ? bytes : Trailers.append(bytes, extent::write);
        }

        @Override
        public KafkaCommittable deserialize(int version, byte[] bytes) throws IOException {
            KafkaCommittable committable = connector.deserialize(version, bytes);
            var facts = Trailers.of(bytes, connector.serialize(committable));
            return facts == null ? committable : new Transaction(committable, Extent.read(facts));
        }
    }
}
