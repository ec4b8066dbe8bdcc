package surecount.sink;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.stream.IntStream;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.Admin;
import surecount.snapshots.Start;
import surecount.snapshots.StoredTopic;

/**
 * Makes a starting writer the only one of its subtask, unless a job has committed more than its snapshot knows
 * (docs/internals/decisions/0095-the-snapshot-checks-itself.md).
 */
final class Takeover {

    private static final String NOT_NEWEST = "not_newest";

    /**
     * "true" if the topic may have records although the sink has no state: it is new in the job, is recovered,
     * or its first subtask may have finished.
     */
    static final String CONTINUES_CONFIG = "surecount.continues";

    /** "true" if commands or another job write the topic, too. */
    static final String SHARED_CONFIG = "surecount.shared";

    /** Covers the rest of a checkpoint after one writer's snapshot, and the difference between two machines' clocks. */
    private static final long SLACK_MS = 86_400_000;

    private final Admin admin;
    private final StoredTopic topic;
    private final Properties properties;
    private final Start start;
    private final String prefix;
    private final Collection<WriterState> states;
    private final LaterOutput later;

    Takeover(Admin admin, StoredTopic topic, Properties properties, String prefix, Collection<WriterState> states) {
        this.admin = admin;
        this.topic = topic;
        this.properties = properties;
        this.start = new Start(properties);
        this.prefix = prefix;
        this.states = states;
        this.later = new LaterOutput(admin, topic);
    }

    /** Returns the lease for the first of the {@code owned} subtask ids, of {@code total}. A refusal ends the job. */
    Lease run(int[] owned, int total) throws IOException {
        // 1. After a failure, the job keeps its lease. If nobody has had it since, nobody has written.
        Lease held = heldLease(Lease.idOf(prefix, owned[0]));
        if (held != null && held.status(admin) == Lease.Status.HELD) {
            return held;
        }

        // 2. Refuse before anything is changed.
        refuseLaterOutput(owned[0]);

        // 3. Take the leases. A job that runs learns of it before its next checkpoint can complete.
        Lease lease = Lease.take(admin, Lease.idOf(prefix, owned[0]));
        for (int subtask : owned) {
            if (subtask != owned[0]) {
                Lease.take(admin, Lease.idOf(prefix, subtask));
            }
            // That job may have more subtasks.
            for (int more = subtask + total; Outcomes.describe(admin, Lease.idOf(prefix, more)) != null; more += total) {
                Lease.take(admin, Lease.idOf(prefix, more));
            }
        }

        // 4. It may still commit what it has written so far. End those transactions, and see how they have ended.
        for (String id : refuseLaterOutput(owned[0])) {
            // Any other may be of a subtask of this job, which has started already.
            int writer = WriterState.subtaskOf(prefix, id);
            if (writer >= 0 && IntStream.of(owned).anyMatch(subtask -> subtask == writer % total)) {
                Lease.take(admin, id);
                refuseLaterOutput(owned[0]);
            }
        }
        return lease;
    }

    /** Returns whether {@link #run} has returned a lease under which the job has completed a checkpoint. */
    boolean hasKept(Lease lease) {
        return lease == heldLease(lease.id());
    }

    /** Returns the lease with this id, if the snapshot is a checkpoint of this very start. */
    private Lease heldLease(String id) {
        for (WriterState state : states) {
            WriterState.Reach reach = state.reach();
            if (reach != null && reach.start().equals(start.id()) && reach.lease().id().equals(id)) {
                return reach.lease();
            }
        }
        return null;
    }

    /** Returns the transactional ids with later records that are neither committed nor aborted. */
    private List<String> refuseLaterOutput(int subtask) throws IOException {
        List<String> undecided = new ArrayList<>();
        if (Settlement.rewrites(properties)) {
            return undecided;
        }
        // The first subtask has state if any has.
        if (states.isEmpty() && subtask == 0 && !isSet(CONTINUES_CONFIG) && !start.accepts(NOT_NEWEST, "")) {
            refuse(later.find(Map.of(), (producerId, committedMs) -> isOfSink(producerId)), "the job has no state, but");
            undecided.addAll(later.undecidedIds());
        }
        for (WriterState state : states) {
            WriterState.Reach reach = state.reach();
            if (reach != null && !start.accepts(NOT_NEWEST, reach.start())) {
                String place = later.find(reach.ends(), (producerId, committedMs) -> isOf(state, producerId, committedMs));
                refuse(place, "the snapshot is not the newest: after it,");
                undecided.addAll(later.undecidedIds());
            }
        }
        return undecided;
    }

    private boolean isOfSink(long producerId) throws IOException {
        return !isSet(SHARED_CONFIG) || WriterState.subtaskOf(prefix, later.idOf(producerId)) >= 0;
    }

    /** Returns whether a transaction after a state's reach was written by that state's subtask, or by a successor. */
    private boolean isOf(WriterState state, long producerId, long committedMs) throws IOException {
        if (state.reach().producerIds().contains(producerId)) {
            return true;
        }
        String id = later.idOf(producerId);
        if (!id.isEmpty()) {
            return state.owns(id);
        }
        // Kafka has forgotten the producer. But it would have aborted a transaction of the snapshot by then.
        long timeoutMs = Long.parseLong(properties.getProperty("transaction.timeout.ms"));
        return !isSet(SHARED_CONFIG) && committedMs > state.reach().atMs() + timeoutMs + SLACK_MS;
    }

    private boolean isSet(String name) {
        return "true".equals(properties.getProperty(name));
    }

    private static void refuse(String place, String why) {
        if (place != null) {
            throw Start.refusal(why + " a job has committed output, which this one would write again (" + place + ");"
                    + " stop that job if it runs, and start from its newest savepoint or checkpoint; if that is lost,"
                    + " `surecount rebuild` counts again; or --accept " + NOT_NEWEST + " writes the output twice");
        }
    }
}
