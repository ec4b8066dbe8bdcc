package surecount.buckets;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.rocksdb.ColumnFamilyOptions;
import org.rocksdb.DBOptions;
import org.rocksdb.Options;
import org.rocksdb.RocksDB;
import org.rocksdb.RocksDBException;

class RocksDbLogsTest {

    @TempDir
    Path folder;

    @BeforeAll
    static void load() {
        RocksDB.loadLibrary();
    }

    @Test
    void aDatabaseWithALongPathOpens() throws Exception {
        Path database = Files.createDirectories(folder.resolve("a".repeat(150)).resolve("b".repeat(150)));
        try (DBOptions options = new DBOptions().setCreateIfMissing(true).setDbLogDir(folder.toString())) {
            assertThrows(RocksDBException.class, () -> open(options, database));

            open(configured(options, Map.of()), database);
        }
        assertTrue(Files.exists(database.resolve("LOG")));
    }

    @Test
    void theUsersFolderIsKept() {
        try (DBOptions options = new DBOptions()) {
            assertEquals("/logs", configured(options, Map.of("state.backend.rocksdb.log.dir", "/logs")).dbLogDir());
        }
    }

    private static DBOptions configured(DBOptions options, Map<String, String> settings) {
        return new RocksDbLogs().configure(Configuration.fromMap(settings)).createDBOptions(options, new ArrayList<>());
    }

    private static void open(DBOptions options, Path database) throws RocksDBException {
        try (ColumnFamilyOptions columns = new ColumnFamilyOptions(); Options all = new Options(options, columns)) {
            RocksDB.open(all, database.toString()).close();
        }
    }
}
