package surecount;

import java.lang.reflect.Field;

/** Reads and writes private fields of Flink, its Kafka connector and Beam, where they offer no other way. */
public final class Internals {

    private Internals() {}

    /** Returns a field of an object. Throws IllegalStateException if its version has no such field. */
    @SuppressWarnings("unchecked")
    public static <T> T get(Object owner, String name) {
        try {
            return (T) field(owner, name).get(owner);
        } catch (IllegalAccessException e) {
            throw unsupported(owner, name, e);
        }
    }

    /** Follows a path of fields such as {@code call.stream}. Returns null if one is null. Throws like {@link #get}. */
    @SuppressWarnings("unchecked")
    static <T> T at(Object owner, String path) {
        Object value = owner;
        for (String name : path.split("\\.")) {
            value = value == null ? null : get(value, name);
        }
        return (T) value;
    }

    /** Sets a field of an object, which no other thread may know yet. Throws like {@link #get}. */
    public static void set(Object owner, String name, Object value) {
        try {
            field(owner, name).set(owner, value);
        } catch (IllegalAccessException e) {
            throw unsupported(owner, name, e);
        }
    }

    private static Field field(Object owner, String name) {
        for (Class<?> type = owner.getClass(); type != null; type = type.getSuperclass()) {
            for (Field field : type.getDeclaredFields()) {
                if (field.getName().equals(name)) {
                    field.setAccessible(true);
                    return field;
                }
            }
        }
        throw unsupported(owner, name, null);
    }

    private static IllegalStateException unsupported(Object owner, String name, Exception cause) {
        return new IllegalStateException(
                owner.getClass().getName() + " has no usable field " + name
                        + "; use the versions of Flink and its Kafka connector that surecount comes with",
                cause);
    }
}
