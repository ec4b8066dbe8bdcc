package surecount.security;

import java.util.HashMap;
import java.util.Map;
import javax.net.ssl.SSLEngine;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.KafkaException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.SslConfigs;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.types.Password;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Configures TLS with certificates and a key from PEM files. They are read again for each connection. */
public final class PemFiles extends DefaultSslEngineFactory {

    private static final Logger LOG = LoggerFactory.getLogger(PemFiles.class);

    private Map<String, ?> given;
    private Map<String, Object> inUse;

    @Override
    public synchronized void configure(Map<String, ?> configs) {
        given = configs;
        inUse = null;
        load();
    }

    @Override
    public synchronized SSLEngine createClientSslEngine(String host, int port, String endpointIdentification) {
        try {
            load();
        } catch (KafkaException e) {
            // A file may be half written. The message of the cause might quote a key.
            LOG.warn("The files of kafka.security cannot be loaded, so this connection uses the earlier ones");
        }
        return super.createClientSslEngine(host, port, endpointIdentification);
    }

    private void load() {
        Map<String, Object> files = new HashMap<>();
        if (Secret.setting(given, "ca_file") != null) {
            files.put(SslConfigs.SSL_TRUSTSTORE_TYPE_CONFIG, PEM_TYPE);
            files.put(SslConfigs.SSL_TRUSTSTORE_CERTIFICATES_CONFIG, content("ca_file"));
        }
        if (Secret.setting(given, "cert_file") != null) {
            files.put(SslConfigs.SSL_KEYSTORE_TYPE_CONFIG, PEM_TYPE);
            files.put(SslConfigs.SSL_KEYSTORE_CERTIFICATE_CHAIN_CONFIG, content("cert_file"));
            files.put(SslConfigs.SSL_KEYSTORE_KEY_CONFIG, content("key_file"));
        }
        if (!files.equals(inUse)) {
            Map<String, Object> all = new HashMap<>(given);
            all.putAll(files);
            super.configure(all);
            inUse = files;
        }
    }

    private Password content(String setting) {
        return new Password(Secret.text(given, setting));
    }
}
