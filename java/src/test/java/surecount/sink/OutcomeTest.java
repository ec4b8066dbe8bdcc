package surecount.sink;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.Properties;
import java.util.Set;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.TransactionState;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import surecount.snapshots.StoredTopic;

/**
 * The transaction has epoch 5, unless a case names another.
 *
 * <p>{@code tests/real/own_stacks/test_forgetting.py} asks a broker.
 */
class OutcomeTest {

    private static TransactionDescription producer(TransactionState state, int epoch) {
        return state == null ? null : new TransactionDescription(1, state, 40, epoch, 0, OptionalLong.empty(), Set.of());
    }

    @ParameterizedTest(name = "{0}")
    @CsvSource({
        "waits for its commit,             ONGOING,         5, OPEN",
        "committed with version 1,         COMPLETE_COMMIT, 5, COMMITTED",
        "committed with version 2,         COMPLETE_COMMIT, 6, COMMITTED",
        "its markers are being written,    PREPARE_COMMIT,  6, COMMITTED",
        "timed out,                        COMPLETE_ABORT,  6, ABORTED",
        "is timing out,                    PREPARE_ABORT,   6, ABORTED",
        "the id is in use again,           ONGOING,         6, UNKNOWN",
        "a later transaction is committed, COMPLETE_COMMIT, 7, UNKNOWN",
        "a later transaction is aborted,   COMPLETE_ABORT,  7, UNKNOWN",
        "the coordinator has lost it,      EMPTY,           5, UNKNOWN",
        "the coordinator is behind,        COMPLETE_COMMIT, 4, UNKNOWN",
        "forgotten or past its last epoch, ,                0, UNKNOWN",
    })
    void theCoordinatorKnowsOnlyTheLastTransaction(String what, TransactionState state, int epoch, Outcome expected) {
        assertEquals(expected, Outcome.byCoordinator(producer(state, epoch), 5));
    }

    @ParameterizedTest(name = "{0}")
    @CsvSource({
        "committed with version 1,           5,     RECORDS:5 RECORDS:5 COMMIT:5,           COMMITTED",
        "committed with version 2,           5,     COMMIT:4 RECORDS:5 COMMIT:6,            COMMITTED",
        "committed at the last epoch,        32766, RECORDS:32766 COMMIT:32767,             COMMITTED",
        "its records are deleted,            5,     COMMIT:6,                               COMMITTED",
        "the next one is aborted,            5,     RECORDS:5 COMMIT:5 RECORDS:6 ABORT:6,   COMMITTED",
        "timed out,                          5,     RECORDS:5 ABORT:6,                      ABORTED",
        "the next one is committed,          5,     RECORDS:5 ABORT:6 RECORDS:7 COMMIT:8,   ABORTED",
        "the one before ends with its epoch, 5,     RECORDS:4 COMMIT:5 RECORDS:5 ABORT:6,   ABORTED",
        "only the end of the one before,     5,     RECORDS:4 COMMIT:5,                     UNKNOWN",
        "an abort that may be the next one,  5,     ABORT:6,                                UNKNOWN",
        "only later ones,                    5,     RECORDS:6 ABORT:6 RECORDS:7 COMMIT:7,   UNKNOWN",
        "no marker,                          5,     RECORDS:5,                              UNKNOWN",
    })
    void aPartitionKnowsATransactionByItsMarker(String what, int epoch, String written, Outcome expected) {
        List<Outcome.Batch> batches = new ArrayList<>();
        for (String batch : written.split(" ")) {
            String[] parts = batch.split(":");
            batches.add(new Outcome.Batch(Integer.parseInt(parts[1]), StoredTopic.Content.valueOf(parts[0])));
        }
        assertEquals(expected, Outcome.byPartition(batches, epoch));
    }

    @ParameterizedTest
    @CsvSource({
        ",               0, COMMITTED, COMMITTED",
        ",               0, ABORTED,   ABORTED",
        ",               0, UNKNOWN,   UNKNOWN",
        "COMPLETE_ABORT, 6, COMMITTED, COMMITTED",
        "COMPLETE_ABORT, 6, UNKNOWN,   ABORTED",
        "EMPTY,          9, ABORTED,   ABORTED",
        "EMPTY,          9, UNKNOWN,   UNKNOWN",
    })
    void theTopicGoesBeforeTheCoordinator(TransactionState state, int epoch, Outcome byTopic, Outcome expected) {
        assertEquals(expected, Outcome.ofEnded(producer(state, epoch), 5, byTopic));
    }

    @ParameterizedTest
    @CsvSource({
        "OPEN,      ,            false, COMMIT",
        "OPEN,      7:committed, false, COMMIT",
        "COMMITTED, ,            false, SKIP",
        "COMMITTED, 7:lost,      false, SKIP",
        "ABORTED,   ,            false, COPY",
        "ABORTED,   7:committed, false, COPY",
        "ABORTED,   7:lost,      false, COPY_REST",
        "LOST,      ,            false, REFUSE",
        "LOST,      7:committed, false, REFUSE",
        "LOST,      7:lost,      false, COPY_REST",
        "LOST,      ,            true,  COPY_REST",
        "UNKNOWN,   ,            false, REFUSE",
        "UNKNOWN,   ,            true,  SKIP",
        "UNKNOWN,   7:committed, false, SKIP",
        "UNKNOWN,   7:lost,      false, SKIP",
        "UNKNOWN,   6:committed, false, REFUSE",
        "UNKNOWN,   6:lost,      false, REFUSE",
    })
    void aStatementDecidesOnlyWhatKafkaHasForgottenOfItsCheckpoint(
            Outcome outcome, String stated, String rewrites, Settlement expected) {
        Properties properties = new Properties();
        properties.setProperty(Settlement.CONFIG, stated == null ? "" : stated);
        properties.setProperty(Settlement.REWRITES_CONFIG, rewrites);
        assertEquals(expected, Settlement.of(outcome, 7, properties));
    }

    @Test
    void aRefusalNamesItsCures() {
        String unknown = Settlement.refusal(Outcome.UNKNOWN, 7, "id", "results");
        assertTrue(unknown.contains("TRANSACTIONS=7:committed if") && unknown.contains("TRANSACTIONS=7:lost"), unknown);
        String aborted = Settlement.refusal(Outcome.LOST, 7, "id", "results");
        assertTrue(aborted.contains("TRANSACTIONS=7:lost") && !aborted.contains(":committed"), aborted);
    }
}
