"""The moves of one page of records, as SQL: a join of their ``accounts`` with the verdicts of the new rules.

Some moves concern a record as a whole, even if it has no event. So a record that may make one gets a *mark* in each
recounted aggregate: an event without a key, which is booked like any other.
"""

from __future__ import annotations

from surecount.fates.table.accounts import JOB
from surecount.history.dropped import TOO_OLD
from surecount.operate.amend.moves.summary import Move

PROPOSED = -1
"""Stands for the new rules where the number of a recount is expected."""
_MARK = "''::BLOB"

TABLES = """
-- The windows that the new rules are to count, and the origins that no rules count.
CREATE TABLE asked (aggregate TEXT, first_ms BIGINT, after_ms BIGINT);
CREATE TABLE left_out (origin BIGINT);
CREATE TABLE with_sets (aggregate TEXT);
-- The windows of recounts up to 0.6.0, which have taken records out without consent.
CREATE TABLE unlisted (aggregate TEXT, first_ms BIGINT, after_ms BIGINT);
-- Whether the job and each recount had an aggregate, and whether it may have taken the place of another since.
CREATE TABLE had (batch INT, recount INT, aggregate TEXT, was_there BOOL, replaces BOOL);
-- A record is odd if the rules disagree on where it counts. It is refused if the new ones reject it, and it concerns
-- the asked aggregates. The job may have counted what its rules reject today: a function may answer differently.
CREATE TABLE facts (
    record BIGINT, batch INT, is_odd BOOL, is_refused BOOL, may_have_counted BOOL, earlier_ms BIGINT, time_ms BIGINT
);
-- The pairs of events that differ in a field which both have, and the field that has lost its value.
CREATE TABLE changes (pair BIGINT, emptied TEXT);
-- The records that would be taken in, and those of them that somebody has dismissed.
CREATE TABLE suspects (place BIGINT, digest TEXT, reason TEXT, times BIGINT[], kafka_ms BIGINT);
CREATE TABLE dismissals (entry INT, id TEXT);
CREATE TABLE revived (origin BIGINT, event_id BLOB, time_ms BIGINT, dismissal TEXT);
CREATE TABLE stay_out (event_id BLOB);

CREATE MACRO is_asked_for(event) AS EXISTS (FROM asked WHERE has_window(asked, event));
-- In doubt a record counts, since that only makes somebody decide.
CREATE MACRO may_count(account) AS counts(account) OR account IN ('pending', 'unknown');
"""

MARKS = f"""
CREATE OR REPLACE TABLE proposed AS FROM recounted WHERE recount = {PROPOSED};
DELETE FROM recounted WHERE recount = {PROPOSED};
UPDATE records SET has_events = is_accepted;

INSERT INTO events BY NAME
SELECT -row_number() OVER () AS event, record, had.recount, aggregate, {_MARK} AS key,
    earlier_ms AS start_ms, earlier_ms + 1 AS end_ms, earlier_ms AS time_ms,
    if(coalesce(recounted.is_accepted, seen.is_accepted), {_MARK}, NULL) AS amounts
FROM seen
JOIN facts USING (record)
JOIN had USING (batch)
LEFT JOIN recounted USING (record, recount)
WHERE is_odd OR given_up IS NOT NULL OR fate = {TOO_OLD}
    OR record IN (SELECT record FROM proposed SEMI JOIN revived USING (event_id));
"""

PAIRS = f"""
CREATE OR REPLACE TABLE staying AS
SELECT origin, record, place, proposed.event_id, proposed.reason, proposed.is_accepted,
    facts.* EXCLUDE (record, may_have_counted),
    may_have_counted AND given_up IS NULL AND place NOT IN (SELECT place FROM dropped) AS may_have_counted
FROM seen
JOIN proposed USING (record)
JOIN facts USING (record)
ANTI JOIN (
    FROM left_out UNION ALL SELECT origin FROM voided
    UNION ALL SELECT origin FROM records SEMI JOIN (FROM proposed SEMI JOIN void_ids USING (event_id)) USING (record)
) USING (origin);

-- A record may have several events in an aggregate. Its nth by the old rules is paired with its nth by the new ones.
CREATE OR REPLACE TABLE numbered AS
SELECT events.* EXCLUDE (is_asked), is_asked_for(events) AS is_inside,
    row_number() OVER (PARTITION BY record, recount, aggregate, event < 0 ORDER BY event) AS nth
FROM events SEMI JOIN staying USING (record);

-- A duplicate that the job has counted is held, too: the audit compares the job with the newest recount.
CREATE OR REPLACE TABLE earlier AS
SELECT origin, numbered.*, account,
    amounts IS NOT NULL AND (may_count(account) OR counted_at IS NOT NULL AND account = 'duplicate') AS is_held
FROM (
    SELECT origin, event, account, counted_at FROM accounts
    UNION ALL
    SELECT origin, event, booking.account, counted_at FROM by_jobs SEMI JOIN unlisted ON has_window(unlisted, by_jobs)
)
JOIN numbered USING (event);

CREATE OR REPLACE TABLE pairs AS
SELECT record, aggregate, old.recount, coalesce(old.is_held, false) AS is_held,
    old.plan AS old_plan, old.key AS old_key, old.amounts AS old_amounts, old.time_ms AS old_ms,
    old.start_ms AS old_start, old.end_ms AS old_end, coalesce(old.is_inside, false) AS was_inside,
    new.plan AS new_plan, new.key AS new_key, new.amounts AS new_amounts, new.time_ms AS new_ms,
    new.start_ms AS new_start, new.end_ms AS new_end, coalesce(new.is_inside, false) AS is_inside
FROM (FROM earlier WHERE event >= 0) old
FULL JOIN (FROM numbered WHERE recount = {PROPOSED}) new USING (record, aggregate, nth)
WHERE was_inside OR coalesce(new.is_inside, false);
"""

UNLIKE = """
SELECT old_plan, new_plan, rowid AS pair, old_ms <> new_ms AS has_other_time, old_key, old_amounts, new_key, new_amounts
FROM pairs
WHERE old_plan IS NOT NULL AND new_plan IS NOT NULL AND (
    old_plan NOT IN {alike} OR old_key <> new_key OR old_amounts <> new_amounts OR old_ms <> new_ms
)
ORDER BY old_plan, new_plan
"""
"""The pairs that may differ. The plans ``alike`` have the fields of the new ones, so equal bytes are equal values."""

TOUCHED = """
WITH touched AS (
    FROM pairs SEMI JOIN with_sets USING (aggregate)
    WHERE old_plan IS NULL OR new_plan IS NULL OR old_plan IN {setless} OR pairs.rowid IN (SELECT pair FROM changes)
)
SELECT old_plan, old_key, old_start, old_end FROM touched WHERE old_plan IS NOT NULL
UNION SELECT new_plan, new_key, new_start, new_end FROM touched WHERE new_plan IS NOT NULL
"""
"""The keys and windows whose sets of distinct values may differ. The ``setless`` plans lack one of these sets."""

MOVES = f"""
CREATE OR REPLACE TABLE moves AS
WITH marks AS (
    SELECT staying.*, aggregate, is_inside, is_held, was_there, replaces,
        account = 'filtered' AS was_filtered,
        account = 'rejected' AND may_have_counted AND recount = {JOB} AS is_unexplained,
        -- The job's reject of what a recount has found to be a duplicate stays as it is.
        account = 'rejected' AND NOT is_unexplained AND (recount = {JOB} OR amounts IS NULL) AS was_rejected
    FROM (SELECT * EXCLUDE (origin, time_ms) FROM earlier WHERE event < 0)
    JOIN staying USING (record)
    JOIN had USING (batch, recount, aggregate)
), held AS (
    SELECT pairs.*, reason, changes.pair IS NOT NULL AS is_changed, emptied
    FROM pairs JOIN staying USING (record) LEFT JOIN changes ON changes.pair = pairs.rowid
    WHERE is_held
), unheld AS (
    FROM marks ANTI JOIN (SELECT origin FROM earlier WHERE event >= 0 AND is_held AND is_inside) USING (origin)
), coming_in AS (
    FROM unheld SEMI JOIN (FROM pairs WHERE is_inside) USING (record, aggregate)
), candidates(rank, move, why, record, time_ms) AS (
    -- A record makes one move at most. Those that need consent come first.
    SELECT 1, '{Move.REJECTED}', reason, record, earlier_ms FROM marks
    WHERE is_inside AND is_refused AND (is_held OR is_unexplained)
    UNION ALL
    SELECT 2, if(reason IS NULL, '{Move.FILTERED}', '{Move.REJECTED}'), coalesce(reason, aggregate), record, old_ms
    FROM held WHERE new_plan IS NULL
    UNION ALL
    SELECT 3, '{Move.FILTERED}', 'all aggregates', record, earlier_ms FROM marks
    WHERE is_inside AND is_held AND replaces AND NOT is_accepted AND reason IS NULL
    UNION ALL
    SELECT 4, '{Move.EMPTIED}', emptied, record, old_ms FROM held WHERE was_inside AND emptied IS NOT NULL
    UNION ALL
    -- An event that leaves the recounted windows is in no number, and one that enters them is in two.
    SELECT 5, '{Move.SHIFTED}', '', record, least(old_ms, new_ms) FROM held WHERE was_inside <> is_inside
    UNION ALL
    SELECT 6, '{Move.CHANGED}', '', record, old_ms FROM held WHERE is_changed
    UNION ALL
    SELECT 7, '{Move.ADMITTED}', '', record, time_ms FROM marks
    SEMI JOIN (FROM pairs WHERE is_inside) USING (record, aggregate)
    ANTI JOIN (FROM pairs WHERE old_plan IS NOT NULL) USING (record, aggregate)
    WHERE is_held AND was_there
    UNION ALL
    SELECT 8, '{Move.TAKEN_IN}', '', record, time_ms FROM coming_in WHERE was_rejected
    UNION ALL
    SELECT 9, '{Move.ADMITTED}', '', record, time_ms FROM coming_in WHERE was_filtered
    UNION ALL
    SELECT 10, '{Move.CLEARED}', '', record, time_ms FROM unheld
    WHERE is_inside AND was_rejected AND NOT is_accepted AND reason IS NULL
    UNION ALL
    SELECT 11, '{Move.EXPOSED}', reason, record, time_ms FROM marks
    ANTI JOIN (FROM marks WHERE is_inside AND was_rejected) USING (origin)
    WHERE is_inside AND was_filtered AND is_refused
)
SELECT move, why, origin, place, record, event_id, candidates.time_ms
FROM candidates JOIN staying USING (record)
QUALIFY row_number() OVER (PARTITION BY origin ORDER BY rank, why, record) = 1;
"""

REJECTS = f"SELECT place, move, why, time_ms FROM moves WHERE move IN ('{Move.REJECTED}', '{Move.EXPOSED}')"

TAKEN_IN = f"""
SELECT moves.place, moves.time_ms, reason FROM moves JOIN records USING (record) WHERE move = '{Move.TAKEN_IN}'
"""

NOTE_REVIVED = """
INSERT INTO revived
SELECT origin, event_id, time_ms, id FROM moves JOIN covers USING (place) JOIN dismissals ON entry = dismissal;
DELETE FROM moves WHERE place IN (SELECT place FROM covers WHERE dismissal IS NOT NULL);
"""

NOTE_COPIES = """
-- A dismissed reject does not count if the job has counted another copy of its event: that one stays.
INSERT INTO stay_out
SELECT event_id FROM by_jobs JOIN events USING (event) JOIN proposed ON proposed.record = events.record
WHERE event < 0 AND may_count(booking.account) AND is_accepted AND origin NOT IN (SELECT origin FROM revived);
"""

REVIVED = f"""
SELECT '{Move.REVIVED}' AS move, dismissal AS why, origin, time_ms FROM revived ANTI JOIN stay_out USING (event_id)
"""
