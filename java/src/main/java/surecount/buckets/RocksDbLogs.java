package surecount.buckets;

import java.util.Collection;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.state.rocksdb.ConfigurableRocksDBOptionsFactory;
import org.apache.flink.state.rocksdb.RocksDBOptionsFactory;
import org.rocksdb.ColumnFamilyOptions;
import org.rocksdb.DBOptions;

/**
 * Keeps the log of each RocksDB database in the database's own folder, unless the user has chosen a folder.
 *
 * <p>Flink moves these logs beside its own, where RocksDB names each after the database's whole path. Flink checks that
 * name against the limit of 255 characters only for the main database. A restore from a checkpoint with another
 * parallelism opens temporary databases with longer paths, and would fail at every attempt.
 */
public final class RocksDbLogs implements ConfigurableRocksDBOptionsFactory {

    private static final long serialVersionUID = 1L;

    private static final ConfigOption<String> FOLDER =
            ConfigOptions.key("state.backend.rocksdb.log.dir").stringType().defaultValue("");

    /** For RocksDB, an empty name stands for the database's folder. */
    private String folder = "";

    @Override
    public RocksDBOptionsFactory configure(ReadableConfig configuration) {
        folder = configuration.get(FOLDER);
        return this;
    }

    @Override
    public DBOptions createDBOptions(DBOptions options, Collection<AutoCloseable> handles) {
        return options.setDbLogDir(folder);
    }

    @Override
    public ColumnFamilyOptions createColumnOptions(ColumnFamilyOptions options, Collection<AutoCloseable> handles) {
        return options;
    }
}
