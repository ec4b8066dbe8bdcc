import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.format.DateTimeFormatter;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.internals.secured.BasicOAuthBearerToken;

/**
 * Lets a broker take the tokens of AWS's signer besides JWTs. Such a token is a signed URL in base64, without a dot.
 *
 * <p>The user is the id of the access key. Region and age are checked, and the signature is not.
 */
public final class MskValidator extends OAuthBearerValidatorCallbackHandler {

    private static final String HOST = "kafka.eu-central-1.amazonaws.com";
    private static final DateTimeFormatter TIME = DateTimeFormatter.ofPattern("yyyyMMdd'T'HHmmssX");

    @Override
    public void handle(Callback[] callbacks) throws java.io.IOException, UnsupportedCallbackException {
        if (callbacks[0] instanceof OAuthBearerValidatorCallback asked && !asked.tokenValue().contains(".")) {
            validate(asked);
        } else {
            super.handle(callbacks);
        }
    }

    private static void validate(OAuthBearerValidatorCallback asked) {
        URI url = URI.create(new String(Base64.getUrlDecoder().decode(asked.tokenValue()), StandardCharsets.UTF_8));
        Map<String, String> query = new HashMap<>();
        for (String parameter : url.getQuery().split("&")) {
            String[] nameAndValue = parameter.split("=", 2);
            query.put(nameAndValue[0], nameAndValue[1]);
        }
        Instant signed = TIME.parse(query.get("X-Amz-Date"), Instant::from);
        Instant expiry = signed.plusSeconds(Long.parseLong(query.get("X-Amz-Expires")));
        if (!HOST.equals(url.getHost()) || expiry.isBefore(Instant.now())) {
            asked.error("invalid_token", null, null);
            return;
        }
        String user = query.get("X-Amz-Credential").split("/")[0];
        asked.token(new BasicOAuthBearerToken(asked.tokenValue(), Set.of(), expiry.toEpochMilli(), user, null));
    }
}
