package surecount.security;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.ConfigException;

/**
 * Reads the passwords and files to which the settings of {@code [kafka.security]} refer, on the machine where a client
 * runs.
 *
 * <p>A client gets the settings as {@code surecount.security.NAME}. They are paths and names of environment variables,
 * so Flink may store them. {@code surecount/cluster/kafka/security.py} follows the same rules for librdkafka. No
 * exception contains a secret.
 */
final class Secret {

    private static final String PREFIX = "surecount.security.";

    private Secret() {}

    /** Returns a setting of a client, or null. */
    static String setting(Map<String, ?> configs, String name) {
        return (String) configs.get(PREFIX + name);
    }

    /** Returns all settings of a client, without its other properties. */
    static Map<String, ?> settings(Map<String, ?> configs) {
        Map<String, Object> settings = new HashMap<>(configs);
        settings.keySet().removeIf(name -> !name.startsWith(PREFIX));
        return settings;
    }

    /** Returns the password, without the line break at its end. */
    static String password(Map<String, ?> configs) {
        return line(configs, "password");
    }

    /** Returns the secret for the token server, without the line break at its end. */
    static String clientSecret(Map<String, ?> configs) {
        return line(configs, "client_secret");
    }

    private static String line(Map<String, ?> configs, String kind) {
        String variable = setting(configs, kind + "_env");
        if (variable != null) {
            String value = System.getenv(variable);
            if (value == null || value.isEmpty()) {
                throw refused("the environment variable " + variable + " is not set", kind + "_env");
            }
            return value;
        }
        String file = kind + "_file";
        String text = text(configs, file);
        if (text.endsWith("\n")) {
            text = text.substring(0, text.length() - (text.endsWith("\r\n") ? 2 : 1));
        }
        boolean isOneLine = text.chars().noneMatch(c -> c == '\n' || c == '\r' || c == 0);
        if (text.isEmpty() || !isOneLine || text.startsWith("\ufeff")) {
            throw refused(
                    setting(configs, file) + " must contain exactly one line, the " + kind.replace('_', ' '), file);
        }
        return text;
    }

    /** Returns the content of the file that a setting names. */
    static String text(Map<String, ?> configs, String name) {
        String path = setting(configs, name);
        if (path == null) {
            throw refused("the setting is missing", name);
        }
        try {
            byte[] content = Files.readAllBytes(Path.of(expanded(path, name)));
            return StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(content)).toString();
        } catch (CharacterCodingException e) {
            throw refused(path + " is not UTF-8", name);
        } catch (IOException e) {
            throw refused(path + " cannot be read on this machine: " + e.getClass().getSimpleName(), name);
        }
    }

    /** Replaces the variable with which a path of a setting may begin. */
    static String expanded(String path, String name) {
        if (!path.startsWith("${")) {
            return path;
        }
        int end = path.indexOf('}');
        String variable = path.substring(2, end);
        String start = System.getenv(variable);
        if (start == null || start.isEmpty()) {
            throw refused(path + ": the environment variable " + variable + " is not set", name);
        }
        return start + path.substring(end + 1);
    }

    private static ConfigException refused(String why, String name) {
        return new ConfigException("security." + name + ": " + why);
    }
}
