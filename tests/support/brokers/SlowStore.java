import java.io.IOException;
import java.io.InputStream;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.LogSegmentData;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;

/**
 * A remote store for a broker's tiered storage, with a folder for each segment.
 *
 * <p>A test steers it with the file {@code read-ms}, which says how long a read of records takes. Without that file,
 * the store is down.
 */
public final class SlowStore implements RemoteStorageManager {

    private static final String RECORDS = "records";

    private Path root;

    @Override
    public void configure(Map<String, ?> settings) {
        root = Path.of(settings.get("root").toString());
    }

    @Override
    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(
            RemoteLogSegmentMetadata segment, LogSegmentData data) throws RemoteStorageException {
        Map<String, Path> files = Map.of(
                RECORDS, data.logSegment(),
                IndexType.OFFSET.name(), data.offsetIndex(),
                IndexType.TIMESTAMP.name(), data.timeIndex(),
                IndexType.PRODUCER_SNAPSHOT.name(), data.producerSnapshotIndex());
        try {
            Path folder = Files.createDirectories(folderOf(segment));
            for (var file : files.entrySet()) {
                Files.copy(file.getValue(), folder.resolve(file.getKey()));
            }
            if (data.transactionIndex().isPresent()) {
                Files.copy(data.transactionIndex().get(), folder.resolve(IndexType.TRANSACTION.name()));
            }
            Path epochs = folder.resolve(IndexType.LEADER_EPOCH.name());
            try (var channel = FileChannel.open(epochs, StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
                channel.write(data.leaderEpochIndex().duplicate());
            }
        } catch (IOException e) {
            throw new RemoteStorageException("the segment cannot be stored", e);
        }
        return Optional.empty();
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int position) throws RemoteStorageException {
        try {
            Thread.sleep(Long.parseLong(Files.readString(root.resolve("read-ms"))));
            InputStream records = Files.newInputStream(folderOf(segment).resolve(RECORDS));
            records.skipNBytes(position);
            return records;
        } catch (IOException | InterruptedException e) {
            throw new RemoteStorageException("the store does not answer", e);
        }
    }

    /** Brokers do not ask for a range. */
    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int position, int lastPosition) {
        throw new UnsupportedOperationException();
    }

    @Override
    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
        Path index = folderOf(segment).resolve(type.name());
        try {
            // A segment without aborted transactions has no index of them.
            return Files.exists(index) ? Files.newInputStream(index) : InputStream.nullInputStream();
        } catch (IOException e) {
            throw new RemoteStorageException("the index cannot be read", e);
        }
    }

    /** The test's folder is deleted as a whole. */
    @Override
    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) {}

    @Override
    public void close() {}

    private Path folderOf(RemoteLogSegmentMetadata segment) {
        return root.resolve("segment-" + segment.remoteLogSegmentId().id());
    }
}
