package surecount.security;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The token that the open Kafka clients with the same settings share.
 *
 * <p>A login in the second half of its lifetime replaces it. If that fails, it is used until it expires. It is dropped
 * with the last client, so a job that restarts does not offer a refused token again.
 */
final class Tokens {

    private static final Logger LOG = LoggerFactory.getLogger(Tokens.class);

    /** The pause after a request, so that not each of many connections waits for a server that is down. */
    static final long PAUSE_MS = 2_000;

    private static final Map<Map<String, ?>, Tokens> OPEN = new HashMap<>();

    /** Where new tokens come from. */
    interface Issuer {
        OAuthBearerToken issue() throws IOException;
    }

    private final Issuer issuer;
    private int clients;
    private OAuthBearerToken token;
    private String failure;
    private long askAtMs = Long.MIN_VALUE;

    Tokens(Issuer issuer) {
        this.issuer = issuer;
    }

    /** Returns the tokens for the settings of a client, which has to {@link #release} them. */
    static Tokens open(Map<String, ?> settings) {
        synchronized (OPEN) {
            Tokens tokens = OPEN.computeIfAbsent(settings, given -> new Tokens(issuerOf(given)));
            tokens.clients++;
            return tokens;
        }
    }

    private static Issuer issuerOf(Map<String, ?> settings) {
        return TokenCommand.isSet(settings) ? new TokenCommand(settings) : new TokenServer(settings);
    }

    void release() {
        synchronized (OPEN) {
            if (--clients == 0) {
                OPEN.values().remove(this);
            }
        }
    }

    /** Returns a token. Throws IOException with the issuer's reason if there is none that is still valid. */
    synchronized OAuthBearerToken valid(long nowMs) throws IOException {
        if (nowMs >= askAtMs) {
            long begun = System.nanoTime();
            try {
                token = issuer.issue();
                failure = null;
            } catch (IOException failed) {
                failure = failed.getMessage();
                LOG.warn("No new token for Kafka: {}", failure);
            }
            long answeredMs = nowMs + (System.nanoTime() - begun) / 1_000_000;
            // Kafka calls the time of expiry "lifetime".
            long halfLeftMs = failure == null ? (token.lifetimeMs() - answeredMs) / 2 : 0;
            askAtMs = answeredMs + Math.max(PAUSE_MS, halfLeftMs);
        }
        if (failure != null && (token == null || token.lifetimeMs() <= nowMs)) {
            throw new IOException(failure);
        }
        return token;
    }
}
