package surecount.security;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.auth.SaslExtensions;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.auth.SaslExtensionsCallback;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.oauthbearer.OAuthBearerTokenCallback;

/**
 * Gives a Kafka client a token whenever it logs in: for a new connection, and before a broker ends its session.
 *
 * <p>Kafka's own handler needs the secret as a property, the server's URL in a system property of the JVM, and a thread.
 */
public final class TokenCredentials implements AuthenticateCallbackHandler {

    private final Map<String, String> extensions = new HashMap<>();
    private Tokens tokens;

    @Override
    public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> entries) {
        if (!TokenCommand.isSet(configs)) {
            // Fail now, when the client is created, if there is no secret.
            Secret.clientSecret(configs);
        }
        String given = Secret.setting(configs, "extensions");
        for (String extension : given == null ? new String[0] : given.split(",")) {
            String[] nameAndValue = extension.split("=", 2);
            extensions.put(nameAndValue[0], nameAndValue[1]);
        }
        tokens = Tokens.open(Secret.settings(configs));
    }

    @Override
    public void handle(Callback[] callbacks) throws IOException, UnsupportedCallbackException {
        for (Callback callback : callbacks) {
            if (callback instanceof OAuthBearerTokenCallback token) {
                token.token(tokens.valid(System.currentTimeMillis()));
            } else if (callback instanceof SaslExtensionsCallback asked) {
                asked.extensions(new SaslExtensions(extensions));
            } else {
                throw new UnsupportedCallbackException(callback);
            }
        }
    }

    @Override
    public void close() {
        if (tokens != null) {
            tokens.release();
            tokens = null;
        }
    }
}
