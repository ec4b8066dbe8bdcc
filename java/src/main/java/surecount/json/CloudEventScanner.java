package surecount.json;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static surecount.json.JsonScanner.FALSE;
import static surecount.json.JsonScanner.KIND_BITS;
import static surecount.json.JsonScanner.MISSING;
import static surecount.json.JsonScanner.NULL;
import static surecount.json.JsonScanner.OBJECT;
import static surecount.json.JsonScanner.STRING;
import static surecount.json.JsonScanner.TRUE;
import static surecount.json.JsonScanner.UNREAD;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.header.Header;
import surecount.base.Bytes;
import surecount.records.ReservedHeaders;

/**
 * Gives a CloudEvent in either mode of Kafka's binding the tokens of its structured form (docs/contracts/fields.md).
 *
 * <p>It reads the usual records, whose data is a JSON object, absent or unused. All others are {@link
 * JsonScanner#UNREAD}, and {@code surecount/engine/decoding/cloudevents.py} reads them.
 */
public final class CloudEventScanner implements RecordScanner {

    /** The attributes that the pipeline reads as numbers, by the numbers of their nodes, with commas between. */
    static final String NUMBERS_CONFIG = "surecount.record.batch.cloudevents.numbers";

    /** The same for booleans. */
    static final String BOOLEANS_CONFIG = "surecount.record.batch.cloudevents.booleans";

    /** "true" if the pipeline decodes {@code data_base64} itself. */
    static final String NAMES_BASE64_CONFIG = "surecount.record.batch.cloudevents.names.base64";

    /** "true" if the pipeline reads attributes as headers itself. */
    static final String NAMES_HEADERS_CONFIG = "surecount.record.batch.cloudevents.names.headers";

    private static final String STRUCTURED_TYPE = "application/cloudevents";
    private static final Pattern JSON_TYPE = Pattern.compile("(?is)[^/;]+/([^;]*\\+)?json[ \\t]*(;.*)?");

    private final boolean namesBase64;
    private final boolean namesHeaders;
    private final boolean readsData;

    /** The number of the pipeline's nodes. Those after them only help to tell the mode and to find the data. */
    private final int tokens;

    private final int dataNode;
    private final int base64Node;
    private final int contentTypeNode;
    private final int versionNode;
    private final int idNode;
    private final boolean[] areInData;
    private final boolean[] areDataMembers;
    private final boolean[] areNumbers;
    private final boolean[] areBooleans;
    private final Map<String, Integer> nodeOfHeader = new HashMap<>();

    private final JsonScanner ofValue;
    private final JsonScanner ofData;

    /** Of the present record: the header for each node, or null. */
    private final Header[] attributes;

    private Header contentType;

    /** Of the present record: the JSON object that {@link #ofData} has read, or null. */
    private byte[] data;

    /** Most records have the content type of the one before. */
    private byte[] lastJsonType;

    /** {@code paths} is the text that {@link UsedPaths#parse} reads. */
    public CloudEventScanner(String paths, boolean skipsByteOrderMark, Map<String, ?> configs) {
        List<String> nodes = new ArrayList<>(List.of(paths.split(",")));
        tokens = nodes.size();
        dataNode = added(nodes, "data");
        base64Node = added(nodes, "data_base64");
        contentTypeNode = added(nodes, "datacontenttype");
        versionNode = added(nodes, "specversion");
        idNode = added(nodes, "id");
        readsData = dataNode < tokens;
        namesBase64 = "true".equals(configs.get(NAMES_BASE64_CONFIG));
        namesHeaders = "true".equals(configs.get(NAMES_HEADERS_CONFIG));
        areNumbers = listed(configs.get(NUMBERS_CONFIG));
        areBooleans = listed(configs.get(BOOLEANS_CONFIG));
        areInData = new boolean[nodes.size()];
        areDataMembers = new boolean[nodes.size()];
        for (int node = 1; node < nodes.size(); node++) {
            String[] parts = nodes.get(node).split("[.#]", -1);
            areInData[node] = node == dataNode || areInData[Integer.parseInt(parts[0])];
            areDataMembers[node] = nodes.get(node).startsWith(dataNode + ".");
            if (nodes.get(node).startsWith("0.") && node != dataNode && node != base64Node) {
                nodeOfHeader.put("ce_" + new String(HexFormat.of().parseHex(parts[1]), UTF_8), node);
            }
        }
        attributes = new Header[nodes.size()];
        ofValue = new JsonScanner(String.join(",", nodes), skipsByteOrderMark);
        ofData = new JsonScanner(String.join(",", nodes), skipsByteOrderMark);
    }

    /** Returns the node of a member of the event. It is added if the pipeline does not use it. */
    private static int added(List<String> nodes, String name) {
        String entry = "0." + HexFormat.of().formatHex(name.getBytes(UTF_8));
        if (!nodes.contains(entry)) {
            nodes.add(entry);
        }
        return nodes.indexOf(entry);
    }

    private boolean[] listed(Object numbers) {
        boolean[] areListed = new boolean[tokens];
        if (numbers instanceof String text && !text.isEmpty()) {
            for (String number : text.split(",")) {
                areListed[Integer.parseInt(number)] = true;
            }
        }
        return areListed;
    }

    @Override
    public boolean scan(byte[] value, Header[] headers, Bytes entries, Bytes texts) {
        data = null;
        if (!note(headers)) {
            return unread(entries);
        }
        boolean isObject = value != null && ofValue.read(value, 0);
        if (!mayBeBinary() || isObject && isEvent(value)) {
            return isObject && findStructuredData(value) ? putStructured(value, entries, texts) : unread(entries);
        }
        // An object that the scanner does not accept may still be an event, for example with a member twice. So may one
        // with a version and an id: Python knows all fields of the pipeline, and decides.
        boolean isBinary = isObject ? !hasVersionAndId() : !mayBeObject(value);
        return isBinary && findBinaryData(value) && areUtf8() ? putBinary(entries, texts) : unread(entries);
    }

    /** Notes the last header of each name. Returns false if the record's own headers are withheld. */
    private boolean note(Header[] headers) {
        Arrays.fill(attributes, null);
        contentType = null;
        for (Header header : headers) {
            String name = header.key();
            Integer node = nodeOfHeader.get(name);
            if (node != null) {
                attributes[node] = header;
            } else if (name.equals("content-type")) {
                contentType = header;
            } else if (name.equals(ReservedHeaders.WITHHELD)) {
                return false;
            }
        }
        if (contentType != null) {
            attributes[contentTypeNode] = contentType;
        }
        return true;
    }

    private boolean mayBeBinary() {
        if (attributes[versionNode] == null && attributes[idNode] == null) {
            return false;
        }
        byte[] type = valueOf(contentType);
        return type == null
                || type.length < STRUCTURED_TYPE.length()
                || !new String(type, 0, STRUCTURED_TYPE.length(), ISO_8859_1).equalsIgnoreCase(STRUCTURED_TYPE);
    }

    /** Whether the object in the value is certainly an event: that of the headers, or one under foreign headers. */
    private boolean isEvent(byte[] value) {
        if (ofValue.kind(versionNode) <= NULL) {
            return false;
        }
        byte[] id = valueOf(attributes[idNode]);
        if (namesHeaders || id == null) {
            return true;
        }
        int kind = ofValue.kind(idNode);
        if (kind != STRING) {
            return kind > NULL;
        }
        return Arrays.equals(ofValue.text(idNode, value), id) || hasUsedData();
    }

    /** Whether the {@code data} of the value has a member that the pipeline reads. */
    private boolean hasUsedData() {
        for (int node = 1; node < tokens; node++) {
            if (areDataMembers[node] && ofValue.kind(node) > NULL) {
                return true;
            }
        }
        return false;
    }

    private boolean hasVersionAndId() {
        return ofValue.kind(versionNode) > NULL && ofValue.kind(idNode) > NULL;
    }

    private static boolean mayBeObject(byte[] value) {
        if (value == null || value.length == 0) {
            return false;
        }
        // White space or a byte order mark may come first.
        return value[0] == '{' || value[0] == (byte) 0xEF || Character.isWhitespace(value[0]);
    }

    /** Decodes and reads {@code data_base64} if it stands for the data. Returns false if Python has to. */
    private boolean findStructuredData(byte[] value) {
        int kind = ofValue.kind(base64Node);
        if (kind <= NULL || !readsData || namesBase64 || ofValue.kind(dataNode) > NULL) {
            return true;
        }
        int typeKind = ofValue.kind(contentTypeNode);
        boolean isJson = typeKind <= NULL || typeKind == STRING && isJson(ofValue.text(contentTypeNode, value));
        if (kind != STRING || !isJson) {
            return false;
        }
        byte[] text = ofValue.text(base64Node, value);
        try {
            data = Base64.getDecoder().decode(text);
        } catch (IllegalArgumentException e) {
            return false;
        }
        // Java's decoder does not ask for the padding.
        return text.length % 4 == 0 && ofData.read(data, dataNode);
    }

    /** Reads the value as the data, if there is any and it is used. Returns false if Python has to. */
    private boolean findBinaryData(byte[] value) {
        if (value == null || value.length == 0 || !(readsData || namesBase64)) {
            return true;
        }
        byte[] type = valueOf(attributes[contentTypeNode]);
        data = value;
        return (type == null || isJson(type)) && ofData.read(data, dataNode);
    }

    private boolean isJson(byte[] type) {
        if (Arrays.equals(type, lastJsonType)) {
            return true;
        }
        boolean isJson = JSON_TYPE.matcher(new String(type, ISO_8859_1)).matches();
        if (isJson) {
            lastJsonType = type;
        }
        return isJson;
    }

    private boolean areUtf8() {
        for (int node = 1; node < tokens; node++) {
            byte[] text = valueOf(attributes[node]);
            if (text != null && !isAscii(text) && !Arrays.equals(new String(text, UTF_8).getBytes(UTF_8), text)) {
                return false;
            }
        }
        return true;
    }

    private static boolean isAscii(byte[] text) {
        int all = 0;
        for (byte one : text) {
            all |= one;
        }
        return all >= 0;
    }

    private boolean putStructured(byte[] value, Bytes entries, Bytes texts) {
        for (int node = 0; node < tokens; node++) {
            if (data != null && areInData[node]) {
                ofData.put(node, data, entries, texts);
            } else {
                ofValue.put(node, value, entries, texts);
            }
        }
        return true;
    }

    private boolean putBinary(Bytes entries, Bytes texts) {
        entries.putInt(OBJECT);
        for (int node = 1; node < tokens; node++) {
            if (data != null && areInData[node]) {
                ofData.put(node, data, entries, texts);
            } else if (attributes[node] == null) {
                entries.putInt(MISSING);
            } else {
                putAttribute(node, attributes[node].value(), entries, texts);
            }
        }
        return true;
    }

    private void putAttribute(int node, byte[] text, Bytes entries, Bytes texts) {
        int kind = kindOf(node, text);
        if (kind <= TRUE) {
            entries.putInt(kind);
        } else {
            entries.putInt(text.length << KIND_BITS | kind);
            texts.put(text);
        }
    }

    private int kindOf(int node, byte[] text) {
        if (text == null) {
            return NULL;
        }
        if (areNumbers[node]) {
            return ofValue.kindOfBare(text);
        }
        if (areBooleans[node]) {
            String word = new String(text, ISO_8859_1);
            return word.equalsIgnoreCase("true") ? TRUE : word.equalsIgnoreCase("false") ? FALSE : STRING;
        }
        return STRING;
    }

    private boolean unread(Bytes entries) {
        entries.putInt(UNREAD);
        for (int node = 1; node < tokens; node++) {
            entries.putInt(MISSING);
        }
        return false;
    }

    private static byte[] valueOf(Header header) {
        return header == null ? null : header.value();
    }
}
