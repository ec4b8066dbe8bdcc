package surecount.json;

import java.lang.reflect.Array;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.sql.Timestamp;
import java.time.LocalDateTime;
import java.time.format.DateTimeFormatter;
import java.util.Base64;
import java.util.Collection;
import java.util.Map;
import java.util.Set;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.java.tuple.Tuple;
import org.apache.flink.api.java.typeutils.ListTypeInfo;
import org.apache.flink.api.java.typeutils.MapTypeInfo;
import org.apache.flink.api.java.typeutils.ObjectArrayTypeInfo;
import org.apache.flink.api.java.typeutils.RowTypeInfo;
import org.apache.flink.api.java.typeutils.TupleTypeInfoBase;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;

/**
 * Writes Flink's values as JSON. Rows, tuples and maps are objects; fields without names are {@code f0}, {@code f1} and
 * so on. Times are ISO 8601, and bytes are Base64. Numbers that are not finite keep their names, so they are rejected.
 */
public final class JsonWriter {

    private final StringBuilder to = new StringBuilder();

    public static boolean isObject(Class<?> kind) {
        return kind == Row.class || Tuple.class.isAssignableFrom(kind) || Map.class.isAssignableFrom(kind);
    }

    /**
     * Returns a value as UTF-8. {@code type} has the names of the fields of rows, and may be null. An update or a
     * deletion of a changelog begins with its kind, such as {@code -D}: it is not JSON then, and is not counted.
     */
    public byte[] bytes(Object value, TypeInformation<?> type) {
        to.setLength(0);
        if (value instanceof Row row && row.getKind() != RowKind.INSERT) {
            to.append(row.getKind().shortString());
        }
        write(value, type);
        return to.toString().getBytes(StandardCharsets.UTF_8);
    }

    private void write(Object value, TypeInformation<?> type) {
        if (value instanceof String text) {
            string(text);
        } else if (value instanceof BigDecimal number) {
            to.append(number.toPlainString());
        } else if (value == null || value instanceof Number || value instanceof Boolean) {
            to.append(value);
        } else if (value instanceof Row row) {
            row(row, type);
        } else if (value instanceof Tuple tuple) {
            to.append('{');
            for (int i = 0; i < tuple.getArity(); i++) {
                member("f" + i, tuple.getField(i), typeAt(type, i));
            }
            end('}');
        } else if (value instanceof Map<?, ?> map) {
            TypeInformation<?> inner = type instanceof MapTypeInfo<?, ?> of ? of.getValueTypeInfo() : null;
            to.append('{');
            map.forEach((name, item) -> member(String.valueOf(name), item, inner));
            end('}');
        } else if (value instanceof byte[] bytes) {
            string(Base64.getEncoder().encodeToString(bytes));
        } else if (value instanceof Collection<?> items) {
            array(items.toArray(), type instanceof ListTypeInfo<?> of ? of.getElementTypeInfo() : null);
        } else if (value.getClass().isArray()) {
            array(value, type instanceof ObjectArrayTypeInfo<?, ?> of ? of.getComponentInfo() : null);
        } else if (value instanceof Timestamp time) {
            write(time.toLocalDateTime(), null);
        } else if (value instanceof LocalDateTime time) {
            string(DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(time));
        } else {
            string(value.toString());
        }
    }

    private void row(Row row, TypeInformation<?> type) {
        RowTypeInfo fields = type instanceof RowTypeInfo of ? of : null;
        Set<String> names = row.getFieldNames(fields == null);
        to.append('{');
        if (names != null) {
            for (String name : names) {
                member(name, row.getField(name), fields == null ? null : typeAt(fields, fields.getFieldIndex(name)));
            }
        } else {
            for (int i = 0; i < row.getArity(); i++) {
                member(fields == null ? "f" + i : fields.getFieldNames()[i], row.getField(i), typeAt(fields, i));
            }
        }
        end('}');
    }

    private static TypeInformation<?> typeAt(TypeInformation<?> type, int position) {
        return type instanceof TupleTypeInfoBase<?> of && position >= 0 ? of.getTypeAt(position) : null;
    }

    private void array(Object items, TypeInformation<?> type) {
        to.append('[');
        for (int i = 0; i < Array.getLength(items); i++) {
            write(Array.get(items, i), type);
            to.append(',');
        }
        end(']');
    }

    private void member(String name, Object value, TypeInformation<?> type) {
        string(name);
        to.append(':');
        write(value, type);
        to.append(',');
    }

    /** Puts the bracket in place of the last comma, if there is one. */
    private void end(char bracket) {
        if (to.charAt(to.length() - 1) == ',') {
            to.setLength(to.length() - 1);
        }
        to.append(bracket);
    }

    /** Surrogates are escaped: UTF-8 would turn a lone one into a question mark. */
    private void string(String text) {
        to.append('"');
        for (int i = 0; i < text.length(); i++) {
            char c = text.charAt(i);
            if (c == '"' || c == '\\') {
                to.append('\\').append(c);
            } else if (c < ' ' || Character.isSurrogate(c)) {
                to.append("\\u").append(Integer.toHexString(0x10000 | c), 1, 5);
            } else {
                to.append(c);
            }
        }
        to.append('"');
    }
}
