package surecount.security;

import java.security.Provider;
import java.security.Security;
import java.util.Map;
import java.util.UUID;
import javax.security.auth.Subject;
import javax.security.auth.callback.CallbackHandler;
import javax.security.auth.login.Configuration;
import javax.security.auth.login.LoginContext;
import javax.security.sasl.SaslClient;
import javax.security.sasl.SaslClientFactory;
import javax.security.sasl.SaslException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.auth.Login;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.oauthbearer.internals.OAuthBearerSaslClient;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.scram.internals.ScramSaslClient;

/**
 * Offers SCRAM and OAUTHBEARER to the Kafka clients of this class loader, as long as one of them is open.
 *
 * <p>Kafka's login modules register their mechanisms in the JVM forever. That would keep the class loader of the first
 * job, and give its classes to all later jobs, which cannot use them. So no login module is loaded. Kafka's clients
 * share an instance of this class, and the last one closes it. PLAIN is part of the JVM.
 */
public final class SaslLogin implements Login {

    private static final String[] MECHANISMS = {"SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"};

    private final Subject subject = new Subject();
    private final Provider provider = new Mechanisms();

    @Override
    public void configure(Map<String, ?> configs, String name, Configuration jaas, AuthenticateCallbackHandler own) {}

    @Override
    public LoginContext login() {
        // Before the providers of other jobs' Kafka clients, which throw if they get a handler of ours.
        Security.insertProviderAt(provider, 1);
        return null;
    }

    @Override
    public Subject subject() {
        return subject;
    }

    @Override
    public String serviceName() {
        return "kafka";
    }

    @Override
    public void close() {
        Security.removeProvider(provider.getName());
    }

    private static final class Mechanisms extends Provider {

        private static final long serialVersionUID = 1L;

        Mechanisms() {
            super("surecount-" + UUID.randomUUID(), "1", "SASL mechanisms of one job's Kafka clients");
            Factory factory = new Factory();
            for (String mechanism : MECHANISMS) {
                putService(new Service(this, "SaslClientFactory", mechanism, Factory.class.getName(), null, null) {
                    @Override
                    public Object newInstance(Object unused) {
                        return factory;
                    }
                });
            }
        }
    }

    private static final class Factory implements SaslClientFactory {

        // Other jobs call this factory, too. It must load no class then, since its class loader may be closed.
        private final Class<?> passwords = SaslCredentials.class;
        private final Class<?> tokens = TokenCredentials.class;

        /** Returns null for the clients of other class loaders. The JVM then asks the next provider. */
        @Override
        public SaslClient createSaslClient(
                String[] mechanisms,
                String user,
                String protocol,
                String server,
                Map<String, ?> properties,
                CallbackHandler handler)
                throws SaslException {
            if (tokens.isInstance(handler)) {
                return new OAuthBearerSaslClient((AuthenticateCallbackHandler) handler);
            }
            if (passwords.isInstance(handler)) {
                return new ScramSaslClient.ScramSaslClientFactory()
                        .createSaslClient(mechanisms, user, protocol, server, properties, handler);
            }
            return null;
        }

        @Override
        public String[] getMechanismNames(Map<String, ?> properties) {
            return MECHANISMS.clone();
        }
    }
}
