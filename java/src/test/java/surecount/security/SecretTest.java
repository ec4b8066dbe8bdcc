package surecount.security;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.ConfigException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SecretTest {

    @TempDir Path folder;

    private String password(String content) throws Exception {
        Path file = Files.writeString(folder.resolve("password"), content);
        return Secret.password(Map.of("surecount.security.password_file", file.toString()));
    }

    @Test
    void onlyTheLineBreakIsLeftOut() throws Exception {
        for (String end : List.of("", "\n", "\r\n")) {
            assertEquals(" hunter2 ", password(" hunter2 " + end));
        }
    }

    @Test
    void noErrorShowsThePassword() {
        for (String content : List.of("", "hunter2\n\n", "hunter2\0", "\ufeffhunter2")) {
            assertFalse(assertThrows(ConfigException.class, () -> password(content)).getMessage().contains("hunter2"));
        }
    }

    @Test
    void aVariableThatIsNotSetIsNamed() {
        Map.of("password_env", "NOT_SET_ANYWHERE", "password_file", "${NOT_SET_ANYWHERE}/x").forEach((name, value) -> {
            var configs = Map.of("surecount.security." + name, value);
            String message = assertThrows(ConfigException.class, () -> Secret.password(configs)).getMessage();
            assertTrue(message.contains("NOT_SET_ANYWHERE is not set"), message);
        });
    }
}
