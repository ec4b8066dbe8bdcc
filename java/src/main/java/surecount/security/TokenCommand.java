package surecount.security;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.ConfigException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.oauthbearer.internals.secured.BasicOAuthBearerToken;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;

/**
 * Gets a token from the program in {@code token_command}, by the same rules as {@code kafka/token_command.py}.
 *
 * <p>No exception shows what the program has printed, on either stream: any of it may be a secret. Exceptions have no
 * cause, since commands show the innermost one.
 */
final class TokenCommand implements Tokens.Issuer {

    private static final String SETTING = "token_command";
    private static final int TIME_LIMIT_S = 20;
    private static final int MAX_OUTPUT_BYTES = 64 << 10;
    private static final int POLL_MS = 20;
    private static final long YEAR_10000_MS = 253_402_300_800_000L;
    // RFC 6750, section 2.1. The brokers refuse other tokens.
    private static final Pattern TOKEN = Pattern.compile("[A-Za-z0-9._~+/-]+=*");
    private static final ObjectMapper JSON = new ObjectMapper();

    private final List<String> words;
    private final int timeLimitS;

    TokenCommand(Map<String, ?> settings) {
        this(settings, TIME_LIMIT_S);
    }

    TokenCommand(Map<String, ?> settings, int timeLimitS) {
        this.timeLimitS = timeLimitS;
        words = items(Secret.setting(settings, SETTING)).stream().map(word -> word.asText()).toList();
    }

    /** Returns whether a client gets its tokens from a command. */
    static boolean isSet(Map<String, ?> configs) {
        return Secret.setting(configs, SETTING) != null;
    }

    @Override
    public OAuthBearerToken issue() throws IOException {
        Process process = start();
        try (InputStream pipe = process.getInputStream()) {
            process.getOutputStream().close();
            byte[] output = read(process, pipe);
            if (process.exitValue() != 0) {
                throw failure("fails with exit code " + process.exitValue() + missingFile());
            }
            return parse(output);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw failure("was interrupted");
        } finally {
            kill(process);
        }
    }

    private Process start() throws IOException {
        try {
            return new ProcessBuilder(expandedWords()).redirectError(ProcessBuilder.Redirect.DISCARD).start();
        } catch (IOException | ConfigException e) {
            throw failure("cannot be started on this machine: " + e.getMessage());
        }
    }

    private List<String> expandedWords() {
        return words.stream().map(word -> Secret.expanded(word, SETTING)).toList();
    }

    /** Reads until the process ends. The pipe may stay open longer, if the command has started an agent. */
    private byte[] read(Process process, InputStream pipe) throws IOException, InterruptedException {
        ByteArrayOutputStream output = new ByteArrayOutputStream();
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(timeLimitS);
        while (System.nanoTime() - deadline < 0) {
            boolean hasEnded = process.waitFor(POLL_MS, TimeUnit.MILLISECONDS);
            output.writeBytes(pipe.readNBytes(pipe.available()));
            if (output.size() > MAX_OUTPUT_BYTES) {
                throw failure("prints more than " + (MAX_OUTPUT_BYTES >> 10) + " KiB");
            }
            if (hasEnded) {
                return output.toByteArray();
            }
        }
        throw failure("does not end within " + timeLimitS + " s");
    }

    private static void kill(Process process) {
        if (process.isAlive()) {
            List<ProcessHandle> descendants = process.descendants().toList();
            process.destroyForcibly();
            descendants.forEach(ProcessHandle::destroyForcibly);
        }
    }

    /** Names the likely reason of a failure on Flink's machines: a script is only where the job was submitted. */
    private String missingFile() {
        return expandedWords().stream()
                .filter(word -> word.startsWith("/") && !Files.exists(Path.of(word)))
                .findFirst()
                .map(word -> "; this machine has no file " + word)
                .orElse("");
    }

    private OAuthBearerToken parse(byte[] output) throws IOException {
        String text = new String(output, UTF_8).strip();
        // Outside of an array, the parser would ignore whatever follows the object.
        List<JsonNode> printed = items("[" + text + "]");
        if (printed.size() != 1 || !text.startsWith("{")) {
            throw failure("prints no JSON object");
        }
        JsonNode content = printed.get(0);
        JsonNode token = content.path("token");
        if (!token.isTextual() || !TOKEN.matcher(token.asText()).matches()) {
            throw failure("prints no `token` of letters, digits and - . _ ~ + /");
        }
        long expiresAtMs = content.path("expires_at").isNumber() ? content.get("expires_at").asLong() : 0;
        if (expiresAtMs <= System.currentTimeMillis() || expiresAtMs >= YEAR_10000_MS) {
            throw failure("prints no `expires_at` in the future, in ms since 1970");
        }
        JsonNode principal = content.path("principal");
        if (content.has("principal") && !principal.isTextual() && !principal.asText().equals("null")) {
            throw failure("prints a `principal` that is not a line of text");
        }
        String name = principal.isTextual() ? principal.asText() : "unknown";
        return new BasicOAuthBearerToken(token.asText(), Set.of(), expiresAtMs, name, null);
    }

    /** Returns the items of a JSON array, or none if it is not JSON. The parser's exceptions would show the text. */
    private static List<JsonNode> items(String array) {
        List<JsonNode> items = new ArrayList<>();
        try {
            Iterable<JsonNode> parsed = JSON.readTree(array.getBytes(UTF_8));
            parsed.forEach(items::add);
        } catch (IOException notJson) {
            return List.of();
        }
        return items;
    }

    private IOException failure(String what) {
        return new IOException("the token command `" + String.join(" ", words) + "` " + what);
    }
}
