package surecount.security;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.util.Base64;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManagerFactory;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.ConfigException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.oauthbearer.internals.secured.BasicOAuthBearerToken;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;

/**
 * Asks a token server for a token, with OAuth's grant of client credentials (RFC 6749, section 4.4).
 *
 * <p>The secret is read for each request. Exceptions contain neither it nor a token. They have no cause, since commands
 * show the innermost one. Java's newer HTTP client is not used: it has a thread that cannot be stopped in Java 17.
 */
final class TokenServer implements Tokens.Issuer {

    private static final int TIMEOUT_MS = 10_000;
    private static final int MAX_ANSWER_BYTES = 1 << 20;
    private static final int MAX_REASON = 300;
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Map<String, ?> settings;

    private record Answer(int status, JsonNode content) {}

    TokenServer(Map<String, ?> settings) {
        this.settings = settings;
    }

    @Override
    public OAuthBearerToken issue() throws IOException {
        String secret;
        Answer answer;
        try {
            secret = Secret.clientSecret(settings);
            answer = post(secret);
        } catch (ConfigException | GeneralSecurityException e) {
            throw failure("cannot be asked: " + e.getMessage());
        } catch (IOException e) {
            throw failure("does not answer: " + e);
        }
        int status = answer.status();
        if (status == HttpURLConnection.HTTP_OK) {
            return token(answer.content().path("access_token").asText());
        }
        boolean mayPass = status >= 500 || status == 408 || status == 429;
        String what = mayPass ? "fails" : "refuses the client " + Secret.setting(settings, "client_id");
        throw failure(what + ": HTTP " + status + reason(answer.content(), secret));
    }

    private Answer post(String secret) throws IOException, GeneralSecurityException {
        var connection = (HttpURLConnection) URI.create(Secret.setting(settings, "token_url")).toURL().openConnection();
        if (connection instanceof HttpsURLConnection tls && Secret.setting(settings, "token_ca_file") != null) {
            tls.setSSLSocketFactory(trusting(Secret.text(settings, "token_ca_file")));
        }
        byte[] client = (encoded(Secret.setting(settings, "client_id")) + ":" + encoded(secret)).getBytes(UTF_8);
        String scope = Secret.setting(settings, "scope");
        String form = "grant_type=client_credentials" + (scope == null ? "" : "&scope=" + URLEncoder.encode(scope, UTF_8));
        connection.setRequestProperty("Authorization", "Basic " + Base64.getEncoder().encodeToString(client));
        connection.setRequestProperty("Content-Type", "application/x-www-form-urlencoded");
        connection.setRequestProperty("Accept", "application/json");
        connection.setRequestProperty("Connection", "close");
        connection.setInstanceFollowRedirects(false);
        connection.setConnectTimeout(TIMEOUT_MS);
        connection.setReadTimeout(TIMEOUT_MS);
        connection.setDoOutput(true);
        try {
            try (OutputStream out = connection.getOutputStream()) {
                out.write(form.getBytes(UTF_8));
            }
            int status = connection.getResponseCode();
            try (InputStream in = status < 400 ? connection.getInputStream() : connection.getErrorStream()) {
                return new Answer(status, json(in == null ? new byte[0] : in.readNBytes(MAX_ANSWER_BYTES)));
            }
        } finally {
            connection.disconnect();
        }
    }

    /** Not every server decodes id and secret (RFC 6749, section 2.3.1), so a setting decides. */
    private String encoded(String text) {
        return "form".equals(Secret.setting(settings, "client_encoding")) ? URLEncoder.encode(text, UTF_8) : text;
    }

    private static SSLSocketFactory trusting(String pem) throws IOException, GeneralSecurityException {
        KeyStore authorities = KeyStore.getInstance(KeyStore.getDefaultType());
        authorities.load(null, null);
        InputStream in = new ByteArrayInputStream(pem.getBytes(UTF_8));
        for (Certificate certificate : CertificateFactory.getInstance("X.509").generateCertificates(in)) {
            authorities.setCertificateEntry("authority-" + authorities.size(), certificate);
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(authorities);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        return context.getSocketFactory();
    }

    /** Reads when a JWT expires. The brokers validate it. */
    private OAuthBearerToken token(String jwt) throws IOException {
        String[] parts = jwt.split("[.]", -1);
        JsonNode claims;
        try {
            claims = json(Base64.getUrlDecoder().decode(parts.length == 3 ? parts[1] : ""));
        } catch (IllegalArgumentException notBase64) {
            claims = JSON.missingNode();
        }
        if (!claims.path("exp").isNumber() || !claims.has("sub")) {
            throw failure("gives no JWT with the claims exp and sub");
        }
        long expiresMs = claims.get("exp").asLong() * 1000;
        return new BasicOAuthBearerToken(jwt, Set.of(), expiresMs, claims.get("sub").asText(), null);
    }

    private String reason(JsonNode answer, String secret) {
        StringJoiner said = new StringJoiner(": ");
        for (String name : new String[] {"error", "error_description"}) {
            if (answer.path(name).isTextual()) {
                said.add(answer.get(name).asText());
            }
        }
        String text = said.toString().replace(encoded(secret), "***").replace(secret, "***").replaceAll("\\p{Cntrl}", " ");
        return text.isEmpty() ? "" : " (" + text.substring(0, Math.min(text.length(), MAX_REASON)) + ")";
    }

    /** The parser's exceptions would show the content. */
    private static JsonNode json(byte[] content) {
        try {
            return JSON.readTree(content);
        } catch (IOException notJson) {
            return JSON.missingNode();
        }
    }

    private IOException failure(String what) {
        return new IOException("the token server at " + Secret.setting(settings, "token_url") + " " + what);
    }
}
