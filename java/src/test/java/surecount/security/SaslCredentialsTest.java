package surecount.security;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.NameCallback;
import javax.security.auth.callback.PasswordCallback;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SaslCredentialsTest {

    @Test
    void aNewPasswordIsUsedWithoutARestart(@TempDir Path folder) throws Exception {
        Path file = Files.writeString(folder.resolve("password"), "old");
        var configs = Map.of("surecount.security.username", "ada", "surecount.security.password_file", file.toString());
        SaslCredentials credentials = new SaslCredentials();
        credentials.configure(configs, "PLAIN", List.of());
        Files.writeString(file, "new");
        NameCallback name = new NameCallback("name");
        PasswordCallback password = new PasswordCallback("password", false);
        credentials.handle(new Callback[] {name, password});
        assertEquals("ada:new", name.getName() + ":" + new String(password.getPassword()));
    }
}
