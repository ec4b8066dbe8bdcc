import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Properties;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.storage.Converter;

/** Converts each line of its input as a sink of Kafka Connect would, by the properties in its argument. */
class ConnectReader {
    public static void main(String[] arguments) throws Exception {
        var properties = new Properties();
        properties.load(Files.newBufferedReader(Path.of(arguments[0])));
        var settings = new HashMap<String, String>();
        for (String name : properties.stringPropertyNames()) {
            if (name.startsWith("value.converter.")) {
                settings.put(name.substring("value.converter.".length()), properties.getProperty(name));
            }
        }
        var converter = (Converter) Class.forName(properties.getProperty("value.converter")).getConstructor().newInstance();
        converter.configure(settings, false);
        for (String line : new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines().toList()) {
            var row = (Struct) converter.toConnectData("totals", line.getBytes(StandardCharsets.UTF_8)).value();
            row.validate();
            System.out.println(row);
        }
    }
}
