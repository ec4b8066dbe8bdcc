package surecount.base;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.stream.Stream;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** {@code tests/real/own_stacks/test_private_parts.py} starts jobs with jars that lack a part. */
class InternalsTest {

    private static final ClassLoader LOADER = InternalsTest.class.getClassLoader();

    static Stream<String> sections() {
        return Internals.PARTS.keySet().stream()
                .filter(heading -> heading.startsWith("[java "))
                .map(heading -> heading.split("[ \\]]")[1]);
    }

    @ParameterizedTest
    @MethodSource("sections")
    void thePinnedVersionsHaveAllParts(String section) {
        Internals.require(section, LOADER);
    }

    @Test
    void aFieldThatIsNotListedIsRefused() {
        TopicPartition partition = new TopicPartition("t", 0);
        var refusal = assertThrows(IllegalStateException.class, () -> Internals.get(partition, "topic"));
        assertTrue(refusal.getMessage().startsWith("private_parts.txt lists no topic for "), refusal.getMessage());
    }

    @Test
    void allMissingPartsAreNamedAndSoIsTheSwitchIfItHelps() {
        String status = "org.apache.beam.vendor.grpc.v1p69p0.io.grpc.Status";
        ClassLoader without = new ClassLoader(LOADER) {
            @Override
            protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
                if (name.equals(status)) {
                    throw new ClassNotFoundException(name);
                }
                return super.loadClass(name, resolve);
            }
        };
        assertEquals(
                "surecount needs private parts that are missing: " + status + ".cause, " + status + ".description; use "
                        + "the versions of Flink and its Kafka connector that surecount comes with, or set "
                        + "performance.replace_internals = false",
                assertThrows(IllegalStateException.class, () -> Internals.require("channels", without)).getMessage());
    }
}
