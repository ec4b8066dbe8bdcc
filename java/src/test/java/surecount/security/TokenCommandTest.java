package surecount.security;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class TokenCommandTest {

    private static final String GOOD = "{\"token\": \"SECRET==\", \"expires_at\": 99999999999999}";

    @TempDir
    Path folder;

    private static TokenCommand command(int timeLimitS, String... words) throws IOException {
        String setting = new ObjectMapper().writeValueAsString(words);
        return new TokenCommand(Map.of("surecount.security.token_command", setting), timeLimitS);
    }

    private TokenCommand script(int timeLimitS, String text) throws IOException {
        return command(timeLimitS, "sh", Files.writeString(folder.resolve("token.sh"), text).toString());
    }

    private static void assertFails(TokenCommand command, String reason) {
        IOException failure = assertThrows(IOException.class, command::issue);
        assertTrue(failure.getMessage().contains(reason), failure.getMessage());
        assertFalse(failure.getMessage().contains("SECRET"));
        assertNull(failure.getCause());
    }

    @Test
    void aTokenNeedNotBeAJwtAndArgumentsMeetNoShell() throws IOException {
        var token = command(60, "printf", "%s", GOOD.replace("}", ", \"principal\": \"$HOME; *\"}")).issue();
        assertEquals("SECRET==", token.value());
        assertEquals(99_999_999_999_999L, token.lifetimeMs());
        assertEquals("$HOME; *", token.principalName());
    }

    @Test
    void aFailureIsNamedWithoutWhatTheCommandHasPrinted() throws IOException {
        Map<String, String> reasons = Map.of(
                "echo '" + GOOD + "'; echo SECRET >&2; exit 3", "fails with exit code 3",
                "true", "prints no JSON object",
                "echo SECRET", "prints no JSON object",
                "echo '" + GOOD + " SECRET'", "prints no JSON object",
                "echo '" + GOOD.replace("==", " x") + "'", "prints no `token`",
                "echo '" + GOOD.replace("99999999999999", "1800000000") + "'", "prints no `expires_at` in the future",
                "echo '" + GOOD.replace("99999999999999", "1e18") + "'", "prints no `expires_at` in the future",
                "echo '" + GOOD.replace("}", ", \"principal\": 1}") + "'", "prints a `principal`",
                "yes SECRET", "prints more than 64 KiB");
        for (var reason : reasons.entrySet()) {
            assertFails(script(60, reason.getKey()), reason.getValue());
        }
    }

    @Test
    void whatThisMachineLacksIsNamed() throws IOException {
        String missing = folder.resolve("missing.sh").toString();
        assertFails(command(60, missing), "cannot be started on this machine");
        assertFails(command(60, "sh", missing), "this machine has no file " + missing);
        assertFails(command(60, "sh", "${NOT_SET_ANYWHERE}/token.sh"), "NOT_SET_ANYWHERE is not set");
    }

    @Test
    void aCommandThatHangsIsKilledWithItsChildren() throws Exception {
        Path pid = folder.resolve("pid");
        assertFails(script(2, "sleep 600 & echo $! > " + pid + "; wait"), "does not end within 2 s");
        var child = ProcessHandle.of(Long.parseLong(Files.readString(pid).strip()));
        long deadline = System.currentTimeMillis() + 60_000;
        // A process that nobody has reaped yet has no command.
        while (child.flatMap(handle -> handle.info().command()).isPresent()) {
            assertTrue(System.currentTimeMillis() < deadline, "the child still runs");
            Thread.sleep(10);
        }
    }
}
