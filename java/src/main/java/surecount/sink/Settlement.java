package surecount.sink;

import java.util.Properties;

/** What a sink does with a restored transaction (docs/internals/decisions/0086-restored-transactions.md). */
enum Settlement {
    COMMIT,
    /** Nothing is left to do, or nothing can be done. */
    SKIP,
    /** The writer copies all its records. */
    COPY,
    /** The writer copies the records that Kafka still has. */
    COPY_REST,
    /** The job fails, and Flink does not restart it. */
    REFUSE;

    /** The producer's property with the value of {@link #VARIABLE}. */
    static final String CONFIG = "surecount.transactions";

    /** "true" for the sink of running totals. The job writes them again after each start, and their topic is compacted. */
    static final String REWRITES_CONFIG = "surecount.rewrites";

    /**
     * What the submitter knows or accepts: {@code ID:committed} or {@code ID:lost}. It holds only for the checkpoint
     * with that id, so not for a later restart of the job.
     */
    static final String VARIABLE = "SURECOUNT_TRANSACTIONS";

    /** {@code properties} are those of the sink. What Kafka knows goes before the submitter's word. */
    static Settlement of(Outcome outcome, long checkpoint, Properties properties) {
        String stated = properties.getProperty(CONFIG);
        boolean mayLose = rewrites(properties) || lost(checkpoint).equals(stated);
        return switch (outcome) {
            case OPEN -> COMMIT;
            case COMMITTED -> SKIP;
            case ABORTED -> mayLose ? COPY_REST : COPY;
            case LOST -> mayLose ? COPY_REST : REFUSE;
            case UNKNOWN -> mayLose || committed(checkpoint).equals(stated) ? SKIP : REFUSE;
        };
    }

    static boolean rewrites(Properties properties) {
        return "true".equals(properties.getProperty(REWRITES_CONFIG));
    }

    /** Says why a transaction is refused, and what to do. */
    static String refusal(Outcome outcome, long checkpoint, String transactionalId, String topic) {
        String subject = "the transaction " + transactionalId + " of checkpoint " + checkpoint;
        String byHand = "without a run ledger, submit the job from the same snapshot with " + VARIABLE + "=";
        String recount = "then `surecount recount` the windows that were written last";
        if (outcome == Outcome.LOST) {
            return subject + " was aborted, and Kafka has deleted some of its records from " + topic + ", so they cannot"
                    + " be written again; run `surecount start --accept transactions_gone`, or " + byHand
                    + lost(checkpoint) + "; " + recount;
        }
        return "it is unknown whether " + subject + " was committed: the brokers have forgotten it, and its end is not"
                + " found in " + topic + "; run `surecount start`, or " + byHand + committed(checkpoint) + " if the job"
                + " was stopped with that savepoint, or else with " + VARIABLE + "=" + lost(checkpoint) + "; " + recount;
    }

    private static String committed(long checkpoint) {
        return checkpoint + ":committed";
    }

    private static String lost(long checkpoint) {
        return checkpoint + ":lost";
    }
}
