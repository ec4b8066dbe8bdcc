package surecount.security;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;

import com.sun.net.httpserver.HttpServer;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.Provider;
import java.security.Security;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import javax.security.auth.callback.CallbackHandler;
import javax.security.sasl.Sasl;
import javax.security.sasl.SaslClient;
import javax.security.sasl.SaslException;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.auth.Login;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.slf4j.Logger;

class SaslLoginTest {

    private static SaslClient client(String mechanism, Object handler) throws SaslException {
        return Sasl.createSaslClient(
                new String[] {mechanism}, null, "kafka", "broker", Map.of(), (CallbackHandler) handler);
    }

    /** Loads surecount and the connector again, as Flink does for each job. */
    private static URLClassLoader job() {
        URL[] jars = List.of(SaslLogin.class, Login.class, Logger.class).stream()
                .map(one -> one.getProtectionDomain().getCodeSource().getLocation())
                .toArray(URL[]::new);
        return new URLClassLoader(jars, ClassLoader.getPlatformClassLoader());
    }

    private static Object create(ClassLoader job, String name) throws ReflectiveOperationException {
        return job.loadClass("surecount.security." + name).getConstructor().newInstance();
    }

    private static void call(Object login, String method) throws ReflectiveOperationException {
        login.getClass().getMethod(method).invoke(login);
    }

    @Test
    void eachJobGetsItsOwnClassesAndLeavesNoProvider() throws Exception {
        Provider[] before = Security.getProviders();
        try (URLClassLoader first = job();
                URLClassLoader second = job()) {
            List<Object> logins = List.of(create(first, "SaslLogin"), create(second, "SaslLogin"));
            for (Object login : logins) {
                call(login, "login");
            }
            for (ClassLoader job : List.of(first, second)) {
                assertSame(job, client("SCRAM-SHA-512", create(job, "SaslCredentials")).getClass().getClassLoader());
                assertSame(job, client("OAUTHBEARER", create(job, "TokenCredentials")).getClass().getClassLoader());
            }
            for (Object login : logins) {
                call(login, "close");
            }
        }
        assertArrayEquals(before, Security.getProviders());
    }

    @Test
    void theBrokerGetsTheTokenAndTheExtensions(@TempDir Path folder) throws Exception {
        byte[] claims = "{\"exp\":4000000000,\"sub\":\"shop\"}".getBytes(UTF_8);
        String jwt = "e30." + Base64.getUrlEncoder().withoutPadding().encodeToString(claims) + ".c2ln";
        HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getByName("127.0.0.1"), 0), 0);
        server.createContext("/", exchange -> {
            exchange.sendResponseHeaders(200, 0);
            exchange.getResponseBody().write(("{\"access_token\":\"" + jwt + "\"}").getBytes(UTF_8));
            exchange.close();
        });
        var configs = Map.of(
                "surecount.security.token_url", "http://127.0.0.1:" + server.getAddress().getPort() + "/",
                "surecount.security.client_id", "shop",
                "surecount.security.client_secret_file", Files.writeString(folder.resolve("secret"), "s").toString(),
                "surecount.security.extensions", "pool=a=b");
        SaslLogin login = new SaslLogin();
        TokenCredentials credentials = new TokenCredentials();
        server.start();
        try {
            login.login();
            credentials.configure(configs, "OAUTHBEARER", List.of());
            byte[] first = client("OAUTHBEARER", credentials).evaluateChallenge(new byte[0]);
            assertEquals("n,,|auth=Bearer " + jwt + "|pool=a=b||", new String(first, UTF_8).replace((char) 1, '|'));
        } finally {
            credentials.close();
            login.close();
            server.stop(0);
        }
    }
}
