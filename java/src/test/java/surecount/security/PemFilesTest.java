package surecount.security;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.ConfigException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class PemFilesTest {

    private static String refusal(String setting, Path file) {
        var configs = Map.of("surecount.security." + setting, file.toString());
        return assertThrows(ConfigException.class, () -> new PemFiles().configure(configs)).getMessage();
    }

    @Test
    void whatIsMissingIsNamed(@TempDir Path folder) throws Exception {
        Path file = folder.resolve("one.pem");
        assertTrue(refusal("ca_file", file).startsWith("security.ca_file: " + file + " cannot be read"));
        assertTrue(refusal("cert_file", Files.createFile(file)).startsWith("security.key_file: the setting is missing"));
    }
}
