package surecount.batches;

/**
 * Limits bundles by the time that Python takes, estimated from the bundle before.
 *
 * <p>A checkpoint waits for the end of a bundle. If a user's function is very slow, a bundle is a single batch.
 */
public final class Pace {

    /** The longest time of a bundle, unless a single batch takes longer. */
    static final long MAX_BUNDLE_NS = 1_000_000_000;

    private double nsPerByte = MAX_BUNDLE_NS;
    private long bytes;
    private long startNs;

    /** Notes that a batch was sent to Python. */
    public void sent(int length, long nowNs) {
        if (bytes == 0) {
            startNs = nowNs;
        }
        bytes += length;
    }

    /** Returns whether the bundle should end now. */
    public boolean isEnough() {
        return bytes * nsPerByte >= MAX_BUNDLE_NS;
    }

    /** Notes that Python has answered all batches. */
    public void ended(long nowNs) {
        if (bytes > 0) {
            nsPerByte = (double) (nowNs - startNs) / bytes;
            bytes = 0;
        }
    }
}
