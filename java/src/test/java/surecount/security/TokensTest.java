package surecount.security;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.util.Map;
import java.util.Set;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.oauthbearer.internals.secured.BasicOAuthBearerToken;
import org.junit.jupiter.api.Test;

class TokensTest {

    private static final long HOUR_MS = 3_600_000;

    private long nowMs;
    private int requests;
    private boolean isDown;
    private final Tokens tokens = new Tokens(() -> {
        requests++;
        if (isDown) {
            throw new IOException("down");
        }
        return new BasicOAuthBearerToken("token " + requests, Set.of(), nowMs + HOUR_MS, "shop", null);
    });

    private String at(int minute) throws IOException {
        nowMs = minute * 60_000L;
        return tokens.valid(nowMs).value();
    }

    @Test
    void aTokenIsReplacedInTheSecondHalfOfItsLifetime() throws IOException {
        assertEquals("token 1", at(0));
        assertEquals("token 1", at(20));
        assertEquals("token 2", at(40));
    }

    @Test
    void whileTheServerIsDownATokenIsUsedUntilItExpires() throws IOException {
        at(0);
        isDown = true;
        assertEquals("token 1", at(59));
        assertEquals("token 1", at(59));
        assertEquals(2, requests);
        assertEquals("down", assertThrows(IOException.class, () -> at(61)).getMessage());
        isDown = false;
        assertEquals("token 4", at(65));
    }

    @Test
    void clientsWithTheSameSettingsShareTokensUntilTheLastOneIsClosed() {
        Tokens first = Tokens.open(Map.of("id", "a"));
        Tokens other = Tokens.open(Map.of("id", "b"));
        assertNotSame(first, other);
        assertSame(first, Tokens.open(Map.of("id", "a")));
        first.release();
        first.release();
        Tokens later = Tokens.open(Map.of("id", "a"));
        assertNotSame(first, later);
        later.release();
        other.release();
    }
}
