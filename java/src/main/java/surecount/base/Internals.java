package surecount.base;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The only way to private fields and methods of Kafka, Flink and Beam. It reaches those that {@code
 * surecount/_util/private_parts.txt} lists, and checks that they exist. That file describes its own format.
 *
 * <p>Classes are compared by name, and none is kept: PyFlink's jar may be in the class loader of a job.
 */
public final class Internals {

    /** A class with an empty {@code member}, or one of its members. */
    record Part(String owner, String member) {

        /** Java 17 caches the class of a record whose generated method has run, and so keeps the job's class loader. */
        @Override
        public boolean equals(Object other) {
            return other instanceof Part part && owner.equals(part.owner) && member.equals(part.member);
        }

        @Override
        public int hashCode() {
            return 31 * owner.hashCode() + member.hashCode();
        }

        @Override
        public String toString() {
            return member.isEmpty() ? owner : owner + "." + member;
        }
    }

    private static final String FIX = "use the versions of Flink and its Kafka connector that surecount comes with";
    private static final String OPTIONAL_FIX = ", or set performance.replace_internals = false";

    /** The parts by their heading, such as {@code [java source]}. */
    static final Map<String, List<Part>> PARTS = read();

    private static final Set<Part> LISTED = PARTS.values().stream().flatMap(List::stream).collect(Collectors.toSet());

    /** The fields that were read, by name. The watch of channels reads them several times a second. */
    private static final ClassValue<Map<String, Field>> FIELDS = new ClassValue<>() {
        @Override
        protected Map<String, Field> computeValue(Class<?> type) {
            return new ConcurrentHashMap<>();
        }
    };

    private Internals() {}

    /** Throws IllegalStateException with the names of all parts of a section that a class loader lacks. */
    public static void require(String section, ClassLoader loader) {
        List<Part> optional = PARTS.get("[java " + section + " optional]");
        List<Part> parts = optional == null ? PARTS.get("[java " + section + "]") : optional;
        String missing = parts.stream()
                .filter(part -> !exists(part, loader))
                .map(Part::toString)
                .collect(Collectors.joining(", "));
        if (!missing.isEmpty()) {
            throw missing(missing, FIX + (optional == null ? "" : OPTIONAL_FIX));
        }
    }

    /** Like {@link #require}, for a source or sink whose Kafka clients have these properties. */
    public static void requireForKafka(String section, Map<?, ?> properties) {
        require(section, Internals.class.getClassLoader());
        if (properties.containsKey("security.protocol")) {
            require("security", Internals.class.getClassLoader());
        }
    }

    /** Returns a field of an object. Throws IllegalStateException if it is not listed, or missing. */
    @SuppressWarnings("unchecked")
    public static <T> T get(Object owner, String name) {
        Field field = FIELDS.get(owner.getClass())
                .computeIfAbsent(name, any -> listed(owner, name, type -> type.getDeclaredField(name)));
        try {
            return (T) field.get(owner);
        } catch (IllegalAccessException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Follows a path of fields such as {@code call.stream}. Returns null if one is null. Throws like {@link #get}. */
    @SuppressWarnings("unchecked")
    public static <T> T at(Object owner, String path) {
        Object value = owner;
        for (String name : path.split("\\.")) {
            value = value == null ? null : get(value, name);
        }
        return (T) value;
    }

    /** Sets a field of an object. Unless it is final, no other thread may know the object. Throws like {@link #get}. */
    public static void set(Object owner, String name, Object value) {
        try {
            listed(owner, name, type -> type.getDeclaredField(name)).set(owner, value);
        } catch (IllegalAccessException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Calls a method without parameters. Throws like {@link #get}. */
    public static void call(Object owner, String name) throws ReflectiveOperationException {
        listed(owner, name + "()", type -> type.getDeclaredMethod(name)).invoke(owner);
    }

    /** Returns an object that passes all calls of an interface on. One method gets another argument, and shows its result. */
    public static <T> T withArgument(
            Class<T> type, T target, String name, Supplier<?> argument, Consumer<Object> shown) {
        InvocationHandler handler = (proxy, method, arguments) -> {
            try {
                if (!method.getName().equals(name)) {
                    return method.invoke(target, arguments);
                }
                Object result = method.invoke(target, argument.get());
                shown.accept(result);
                return result;
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        };
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
    }

    private interface Lookup<M> {
        M in(Class<?> type) throws ReflectiveOperationException;
    }

    private static <M extends AccessibleObject> M listed(Object owner, String member, Lookup<M> lookup) {
        for (Class<?> type = owner.getClass(); type != null; type = type.getSuperclass()) {
            Part part = new Part(type.getName(), member);
            if (LISTED.contains(part)) {
                try {
                    M found = lookup.in(type);
                    found.setAccessible(true);
                    return found;
                } catch (ReflectiveOperationException e) {
                    throw missing(part.toString(), FIX);
                }
            }
        }
        throw new IllegalStateException(
                "private_parts.txt lists no " + member + " for " + owner.getClass().getName() + "; " + FIX);
    }

    private static boolean exists(Part part, ClassLoader loader) {
        try {
            Class<?> type = Class.forName(part.owner(), false, loader);
            String member = part.member();
            return member.isEmpty() || members(type, member.endsWith(")")).anyMatch(member::equals);
        } catch (ClassNotFoundException | LinkageError e) {
            return false;
        }
    }

    /** Returns the fields of a class, or its constructors and methods, as the list writes them. */
    private static Stream<String> members(Class<?> type, boolean areMethods) {
        if (!areMethods) {
            return Stream.of(type.getDeclaredFields()).map(Field::getName);
        }
        return Stream.of(type.getDeclaredConstructors(), type.getDeclaredMethods(), type.getMethods())
                .flatMap(Stream::of)
                .map(Internals::signature);
    }

    private static String signature(Executable method) {
        return Stream.of(method.getParameterTypes())
                .map(Class::getSimpleName)
                .collect(Collectors.joining(",", (method instanceof Method ? method.getName() : "new") + "(", ")"));
    }

    private static IllegalStateException missing(String names, String fix) {
        return new IllegalStateException("surecount needs private parts that are missing: " + names + "; " + fix);
    }

    private static Map<String, List<Part>> read() {
        Map<String, List<Part>> sections = new HashMap<>();
        try (InputStream file = Internals.class.getResourceAsStream("/surecount/private_parts.txt")) {
            List<Part> parts = null;
            // An indented line continues the one before it.
            String text = new String(file.readAllBytes(), StandardCharsets.UTF_8).replaceAll("\\R +", " ");
            for (String line : text.split("\\R+")) {
                if (line.startsWith("[")) {
                    parts = sections.computeIfAbsent(line, heading -> new ArrayList<>());
                } else if (!line.startsWith("#")) {
                    List<String> words = List.of(line.split(" +"));
                    for (String member : words.size() == 1 ? List.of("") : words.subList(1, words.size())) {
                        parts.add(new Part(words.get(0), member));
                    }
                }
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return sections;
    }
}
