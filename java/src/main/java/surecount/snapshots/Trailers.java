package surecount.snapshots;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInput;
import java.io.DataInputStream;
import java.io.DataOutput;
import java.io.DataOutputStream;
import java.io.IOException;

/**
 * Appends surecount's facts to the bytes of the connector's state: a version in one byte, then the facts.
 *
 * <p>The connector ignores bytes after its own. So earlier releases restore such a snapshot, and drop the facts, which
 * they could not keep up to date.
 */
public final class Trailers {

    private static final int VERSION = 1;

    private Trailers() {}

    public interface Facts {
        void write(DataOutput out) throws IOException;
    }

    /** Returns the connector's bytes, followed by the facts. */
    public static byte[] append(byte[] ofConnector, Facts facts) throws IOException {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        bytes.write(ofConnector);
        bytes.write(VERSION);
        facts.write(new DataOutputStream(bytes));
        return bytes.toByteArray();
    }

    /** Returns the facts that follow the connector's bytes, or null for the state of a release up to 0.5.0. */
    public static DataInput of(byte[] state, byte[] ofConnector) {
        if (state.length <= ofConnector.length) {
            return null;
        }
        int version = state[ofConnector.length];
        if (version != VERSION) {
            throw Start.refusal("the snapshot has facts of version " + version + ", and this code reads version "
                    + VERSION + ": start the job with the release of surecount that has written it");
        }
        int start = ofConnector.length + 1;
        return new DataInputStream(new ByteArrayInputStream(state, start, state.length - start));
    }
}
