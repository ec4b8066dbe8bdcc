package surecount.json;

import java.util.Arrays;
import java.util.HexFormat;

/** A node in the tree of the paths that a pipeline reads in JSON values. The root is the value itself. */
final class UsedPaths {

    /** The position of the node's token among those of a record. */
    final int number;

    private byte[][] names = {};
    private UsedPaths[] members = {};

    /** Bit i is set if a name has a length of i, modulo 64. Most unused names are ruled out by it. */
    private long lengths;

    private int[] indexes = {};
    private UsedPaths[] items = {};

    private UsedPaths(int number) {
        this.number = number;
    }

    /**
     * Returns the nodes, the root first. {@code text} lists the others, each after a comma: the number of its parent,
     * then a dot and its name's UTF-8 in hexadecimal, or {@code #} and its index in an array.
     */
    static UsedPaths[] parse(String text) {
        String[] entries = text.split(",", -1);
        UsedPaths[] nodes = new UsedPaths[entries.length];
        nodes[0] = new UsedPaths(0);
        for (int number = 1; number < nodes.length; number++) {
            String[] parts = entries[number].split("[.#]", -1);
            UsedPaths parent = nodes[Integer.parseInt(parts[0])];
            nodes[number] = new UsedPaths(number);
            if (entries[number].contains("#")) {
                parent.addItem(Integer.parseInt(parts[1]), nodes[number]);
            } else {
                parent.addMember(HexFormat.of().parseHex(parts[1]), nodes[number]);
            }
        }
        return nodes;
    }

    private void addMember(byte[] name, UsedPaths node) {
        names = with(names, name);
        members = with(members, node);
        lengths |= 1L << name.length;
    }

    private void addItem(int index, UsedPaths node) {
        indexes = Arrays.copyOf(indexes, indexes.length + 1);
        indexes[indexes.length - 1] = index;
        items = with(items, node);
    }

    private static <T> T[] with(T[] all, T last) {
        T[] more = Arrays.copyOf(all, all.length + 1);
        more[all.length] = last;
        return more;
    }

    /** Returns the node of the member whose name is in {@code text} from {@code first} to before {@code last}, or null. */
    UsedPaths member(byte[] text, int first, int last) {
        int length = last - first;
        if ((lengths >>> length & 1) != 0) {
            for (int i = 0; i < names.length; i++) {
                if (names[i].length == length && isAt(names[i], text, first)) {
                    return members[i];
                }
            }
        }
        return null;
    }

    private static boolean isAt(byte[] name, byte[] text, int first) {
        int at = 0;
        while (at < name.length && name[at] == text[first + at]) {
            at++;
        }
        return at == name.length;
    }

    /** Returns the node of an array's item, or null. */
    UsedPaths item(int index) {
        for (int i = 0; i < indexes.length; i++) {
            if (indexes[i] == index) {
                return items[i];
            }
        }
        return null;
    }
}
