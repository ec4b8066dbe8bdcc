package surecount.snapshots;

import java.util.List;
import java.util.Map;
import org.apache.flink.runtime.execution.SuppressRestartsException;

/**
 * One submission of a job. It outlasts Flink's restarts.
 *
 * <p>Sources and sinks put its id into their state. So they can tell the snapshot that the job was started from, to
 * which {@code --accept} applies, from the job's own checkpoints.
 */
public final class Start {

    public static final String ID_CONFIG = "surecount.start";

    /** The property with the codes of {@code --accept}, separated by commas. */
    public static final String ACCEPTED_CONFIG = "surecount.accepted";

    private final String id;
    private final List<String> accepted;

    /** Takes the properties of a source or a sink. */
    public Start(Map<?, ?> properties) {
        id = properties.get(ID_CONFIG) instanceof String text ? text : "";
        accepted = properties.get(ACCEPTED_CONFIG) instanceof String codes ? List.of(codes.split(",")) : List.of();
    }

    public String id() {
        return id;
    }

    /** Returns whether a code overrides a refusal of state that the start with the id {@code writer} has written. */
    public boolean accepts(String code, String writer) {
        return accepted.contains(code) && !id.equals(writer);
    }

    /** Returns an error that ends the job. A restart would only fail again. */
    public static RuntimeException refusal(String message) {
        return new SuppressRestartsException(new IllegalStateException(message));
    }
}
