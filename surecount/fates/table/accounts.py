"""The rule for a record's account, as SQL: by what the jobs did, then by recounts, then by voids.

It is the commands' copy of "What a recount counts" in docs/internals/journal.md. The recount's job and the audit each
have their own. All records of one origin are a *story*: the raw one, its clean record, its reject and its replays.
"""

from __future__ import annotations

from surecount.fates.table.places import MAX_OFFSET, OFFSET_BITS
from surecount.history.dropped import KEPT, TOO_OLD, UNKNOWN, UNREAD

JOB = 0
"""Stands for the job where the number of a recount is expected."""

NOT_CLEAN = "unknown", "no clean record of its event was found"
UNNAMED = "duplicate", "of a record that was not found"
UNLISTED = "unknown", "the list of dropped records no longer has it"
UNCOMMITTED = "pending", "the aggregate job has not committed it yet"

TABLES = f"""
-- What was read, with the job's verdict. A record is a copy if inline deduplication reads it. Only a reject has a
-- refusal. The value is in a file.
CREATE TABLE records (
    record BIGINT, place BIGINT, origin BIGINT, kafka_ms BIGINT, watermark BIGINT, refusal TEXT,
    is_raw BOOL, is_input BOOL, is_copy BOOL,
    event_id BLOB, reason TEXT, is_accepted BOOL, has_events BOOL, time_ms BIGINT,
    value_at BIGINT, value_bytes INT, schema_header BLOB
);
CREATE TABLE recounted (record BIGINT, recount INT, event_id BLOB, reason TEXT, is_accepted BOOL);
-- An event without amounts does not count. It shows where its record would belong.
CREATE TABLE events (
    event BIGINT, record BIGINT, recount INT, aggregate TEXT, plan INT,
    key BLOB, start_ms BIGINT, end_ms BIGINT, time_ms BIGINT, amounts BLOB, is_asked BOOL
);
-- Where a job has rejected a record that may be valid, and what the list of dropped records has not kept.
CREATE TABLE given_up (place BIGINT, refusal TEXT);
CREATE TABLE dropped (place BIGINT, code UTINYINT);
-- Rejects that were not decoded. Each only adds its refusal to its raw record, if that is among the records.
CREATE TABLE refusals (origin BIGINT, refusal TEXT);

-- The journal. A span has the windows of which a recount is the newest.
CREATE TABLE entries (entry INT, id TEXT, reason TEXT);
CREATE TABLE void_ids (event_id BLOB, void INT);
CREATE TABLE void_origins (origin BIGINT, void INT);
CREATE TABLE taken (origin BIGINT, void INT);
CREATE TABLE replayed (recount INT, origin BIGINT);
CREATE TABLE spans (recount INT, aggregate TEXT, first_ms BIGINT, after_ms BIGINT);
CREATE TABLE cuts (recount INT, part INT, read_begin BIGINT, read_end BIGINT, inputs_end BIGINT, clean_end BIGINT);
CREATE TABLE parts (part INT, name TEXT, rank BIGINT, counted_end BIGINT, ingested_end BIGINT);

CREATE MACRO part_of(place) AS place >> {OFFSET_BITS};
CREATE MACRO offset_of(place) AS place & {MAX_OFFSET};
-- Sorts like the pair. Aggregates take numbers, since DuckDB cannot move a state with a text or a pair to disk.
CREATE MACRO ordered(first, second) AS first::HUGEINT * {2**62} + second;
CREATE MACRO booked(account, detail) AS {{'account': account, 'detail': detail}};
CREATE MACRO counts(account) AS account IN ('counted', 'result', 'correction', 'open');
CREATE MACRO has_read(cut, place) AS coalesce(cut.read_begin <= place AND place < cut.read_end, false);
CREATE MACRO has_window(span, event) AS
    span.aggregate = event.aggregate AND span.first_ms <= event.start_ms AND event.start_ms < span.after_ms;

-- A record has passed if it has come as far as the job's windows.
CREATE VIEW seen AS
SELECT records.*, refused.refusal AS given_up,
    CASE WHEN is_copy AND is_accepted THEN coalesce(dropped.code, {KEPT}) END AS fate,
    is_input AND (NOT is_copy OR (coalesce(fate = {KEPT}, false) AND refused.refusal IS NULL)) AS has_passed
FROM records
LEFT JOIN dropped USING (place)
-- A reject of ingest states the origin, and not where a relay has put the record.
LEFT JOIN (FROM given_up WHERE rowid IN (SELECT max(rowid) FROM given_up GROUP BY place)) refused
    ON refused.place = if(is_raw AND NOT is_copy, origin, records.place);
"""

STORIES = f"""
-- The leader stands for its story: the raw record, or else a copy of it.
CREATE OR REPLACE TABLE stories AS
WITH grouped AS (
    SELECT origin,
        min(record) FILTER (is_raw) AS raw,
        max(record) FILTER (refusal IS NOT NULL) AS reject,
        max(record) FILTER (has_passed) AS last_passed,
        bool_or(has_passed AND has_events AND given_up IS NULL) AS is_counted,
        coalesce(raw, reject, min(record) FILTER (has_passed), min(record)) AS leader
    FROM seen GROUP BY origin
)
SELECT grouped.origin, raw, last_passed, is_counted, leader, records.event_id, records.time_ms,
    coalesce(rejects.refusal, if(raw IS NULL, NULL, stated.refusal)) AS refusal,
    (parts.rank << {OFFSET_BITS}) + offset_of(grouped.origin) AS sort_key
FROM grouped
JOIN records ON records.record = leader
JOIN parts ON parts.part = part_of(grouped.origin)
-- A join on disk holds all rows of one key in memory, so the key is never null.
LEFT JOIN (FROM records WHERE refusal IS NOT NULL) rejects ON rejects.record = coalesce(reject, leader)
LEFT JOIN (FROM refusals WHERE rowid IN (SELECT max(rowid) FROM refusals GROUP BY origin)) stated
    ON stated.origin = grouped.origin;
"""

BY_JOBS = f"""
CREATE OR REPLACE TABLE by_jobs AS
WITH originals AS (
    -- An id that is used again beyond the horizon has passed several times. The nearest in time is the original.
    SELECT origin, parts.name || offset_of(original) AS name FROM (
        SELECT copy.origin, arg_min(passed.origin, ordered(abs(passed.time_ms - copy.time_ms), passed.sort_key))
        FROM stories copy
        JOIN stories passed USING (event_id)
        WHERE copy.last_passed IS NULL AND passed.last_passed IS NOT NULL
        GROUP BY copy.origin
    ) nearest(origin, original)
    JOIN parts ON parts.part = part_of(original)
), attempts AS (
    -- A replay brings a record again. Each attempt that counts is booked, or else only the last one.
    SELECT origin, record, place, has_passed, place < parts.counted_end AS is_committed,
        -- A job that deduplicates may pass the replay of a reject. Any other reads each origin once.
        CASE WHEN NOT has_passed THEN coalesce(stories.refusal, reason)
            ELSE coalesce(if(is_raw AND NOT is_copy, stories.refusal, NULL), given_up, reason)
        END AS refused,
        CASE WHEN has_passed THEN booked('counted', '')
            WHEN given_up IS NOT NULL THEN booked('rejected', given_up)
            WHEN fate = {TOO_OLD} THEN booked('rejected', 'beyond_horizon')
            WHEN fate = {UNREAD} THEN booked{UNCOMMITTED}
            WHEN fate = {UNKNOWN} THEN booked{UNLISTED}
            WHEN originals.name IS NOT NULL THEN booked('duplicate', 'of ' || originals.name)
            WHEN is_copy THEN booked{UNNAMED}
            WHEN place >= parts.ingested_end THEN booked('pending', 'ingest has not committed it yet')
            ELSE booked{NOT_CLEAN}
        END AS if_valid
    FROM stories
    JOIN seen USING (origin)
    JOIN parts ON parts.part = part_of(place)
    LEFT JOIN originals USING (origin)
    WHERE if(is_counted, has_passed AND has_events AND given_up IS NULL, record = coalesce(last_passed, leader))
)
SELECT origin, events.* EXCLUDE (recount), {JOB} AS turn,
    CASE WHEN refused IS NOT NULL THEN booked('rejected', refused)
        WHEN amounts IS NULL THEN booked('filtered', '')
        ELSE if_valid
    END AS booking,
    if(has_passed AND refused IS NULL AND amounts IS NOT NULL, place, NULL) AS counted_at,
    is_committed
FROM attempts JOIN events USING (record)
WHERE events.recount = {JOB};
"""

REREADS = """
-- What each recount has made of each story.
CREATE OR REPLACE TABLE rereads AS
WITH grouped AS (
    SELECT origin, recounted.recount,
        -- A replay may have a valid timestamp, unlike its original.
        min(record) FILTER (is_copy AND recounted.is_accepted AND has_read(cuts, place)) AS valid_copy,
        bool_or((is_raw OR is_copy) AND has_read(cuts, place)) AS is_in_range,
        coalesce(bool_or(has_passed AND place < cuts.inputs_end), false) AS was_counted,
        -- Behind ingest, it also reads the clean records that came after ingest's part of the cut.
        coalesce(bool_or(
            is_input AND NOT (is_raw OR is_copy) AND cuts.clean_end <= place AND place < cuts.inputs_end
        ), false) AS is_read_clean
    FROM recounted
    JOIN seen USING (record)
    LEFT JOIN cuts ON cuts.recount = recounted.recount AND cuts.part = part_of(place)
    GROUP BY origin, recounted.recount
)
SELECT grouped.origin, grouped.recount, recounted.record, recounted.event_id, recounted.reason, recounted.is_accepted,
    was_counted, records.kafka_ms, sort_key,
    replayed.origin IS NULL AND (
        is_in_range OR is_read_clean OR has_read(cuts, grouped.origin)
        -- Without the relay's copy, only the job tells that a record of another cluster was there.
        OR (was_counted AND raw IS NULL AND cuts.part IS NULL)
    ) AS is_read,
    if(least(void_origins.void, void_ids.void) < grouped.recount, least(void_origins.void, void_ids.void), NULL) AS void
FROM grouped
JOIN stories USING (origin)
JOIN recounted ON recounted.recount = grouped.recount AND recounted.record = coalesce(valid_copy, leader)
JOIN records ON records.record = recounted.record
LEFT JOIN cuts ON cuts.recount = grouped.recount AND cuts.part = part_of(grouped.origin)
LEFT JOIN replayed ON replayed.recount = grouped.recount AND replayed.origin = grouped.origin
LEFT JOIN void_origins ON void_origins.origin = grouped.origin
LEFT JOIN void_ids ON void_ids.event_id = recounted.event_id;

-- Of the copies of an event, a recount takes the one that the job has counted, or else the first.
CREATE OR REPLACE TABLE chosen AS
SELECT recount, event_id, arg_min(origin, rank) AS origin, arg_min(record, rank) AS record
FROM (SELECT *, ordered(kafka_ms::HUGEINT + if(was_counted, 0, 1::HUGEINT << 64), sort_key) AS rank FROM rereads)
WHERE is_read AND is_accepted AND void IS NULL AND event_id IS NOT NULL
GROUP BY recount, event_id;
"""

BY_RECOUNTS = f"""
-- Why a recount has not counted a story, if it has not.
CREATE OR REPLACE TABLE outcomes AS
SELECT rereads.origin, rereads.recount, rereads.record, is_read,
    'of ' || parts.name || offset_of(chosen.origin) AS of_chosen,
    CASE WHEN NOT is_read THEN booked('unknown', recounts.id || ' has not read it')
        WHEN rereads.reason IS NOT NULL THEN booked('rejected', rereads.reason)
        WHEN void IS NOT NULL THEN booked('voided', 'by ' || voids.id || ': ' || voids.reason)
        WHEN is_accepted AND chosen.origin <> rereads.origin THEN booked('duplicate', of_chosen)
    END AS left_out
FROM rereads
JOIN entries recounts ON recounts.entry = rereads.recount
LEFT JOIN entries voids ON voids.entry = void
LEFT JOIN chosen USING (recount, event_id)
LEFT JOIN parts ON parts.part = part_of(chosen.origin);

-- The newest recount of a window replaces what the job had counted before its cut, and all else that it has read.
-- A record may have several events in one window. The nth of the job is the twin of the nth of the recount.
CREATE OR REPLACE TABLE of_jobs AS
SELECT by_jobs.*, spans.recount,
    coalesce(if(counted_at IS NULL, is_read, counted_at < cuts.inputs_end), false) AS is_replaced,
    row_number() OVER (PARTITION BY by_jobs.origin, by_jobs.aggregate, key, start_ms ORDER BY NOT is_replaced, event)
        AS nth
FROM by_jobs
LEFT JOIN spans ON has_window(spans, by_jobs)
LEFT JOIN outcomes ON outcomes.origin = by_jobs.origin AND outcomes.recount = spans.recount
LEFT JOIN cuts ON cuts.recount = spans.recount AND cuts.part = part_of(counted_at);

CREATE OR REPLACE TABLE of_recounts AS
SELECT origin, events.*, left_out, left_out IS NULL AND amounts IS NOT NULL AS is_counted,
    row_number() OVER (PARTITION BY origin, events.aggregate, key, start_ms ORDER BY event) AS nth
FROM outcomes
JOIN events USING (record, recount)
JOIN spans ON spans.recount = events.recount AND has_window(spans, events)
WHERE is_read;

CREATE OR REPLACE TABLE by_recounts AS
WITH earlier AS NOT MATERIALIZED (
    FROM of_jobs WHERE is_replaced AND counted_at IS NOT NULL
), kept AS (
    -- Deduplication has dropped a later copy if a recount has told it of the event.
    SELECT of_jobs.* REPLACE (if(
        booking IN (booked{NOT_CLEAN}, booked{UNNAMED}) AND told.of_chosen IS NOT NULL,
        booked('duplicate', told.of_chosen), booking
    ) AS booking)
    FROM of_jobs
    LEFT JOIN (
        SELECT origin, of_chosen FROM outcomes SEMI JOIN (
            SELECT origin, min(recount) AS recount FROM outcomes
            SEMI JOIN (FROM of_jobs WHERE counted_at IS NULL) USING (origin) WHERE of_chosen IS NOT NULL GROUP BY origin
        ) USING (origin, recount)
    ) told USING (origin)
    WHERE NOT is_replaced
), taken_out AS (
    SELECT earlier.* REPLACE (2 * recount AS turn, booked(
        coalesce(left_out.account, 'filtered'),
        concat_ws('; ', left_out.detail, 'taken out by ' || entries.id || ': ' || entries.reason)
    ) AS booking)
    FROM earlier
    ANTI JOIN (FROM of_recounts WHERE is_counted) USING (origin, aggregate, key, start_ms, nth)
    JOIN outcomes USING (origin, recount)
    JOIN entries ON entries.entry = recount
), counted AS (
    SELECT new.*, 2 * new.recount + 1 AS turn, earlier.counted_at, true AS is_committed,
        CASE WHEN earlier.event IS NULL
                THEN booked('correction', 'taken in by ' || entries.id || ': ' || entries.reason)
            WHEN earlier.amounts = new.amounts THEN booked('counted', '')
            ELSE booked('counted', 'with the values of ' || entries.id)
        END AS booking
    FROM (FROM of_recounts WHERE is_counted) new
    JOIN entries ON entries.entry = new.recount
    LEFT JOIN earlier USING (origin, aggregate, key, start_ms, nth)
), uncounted AS (
    SELECT new.*, 2 * new.recount + 1 AS turn,
        -- The job's reject has more than the reason.
        CASE WHEN left_out.account = 'rejected'
                THEN booked('rejected', if(starts_with(refusal, left_out.detail), refusal, left_out.detail))
            WHEN amounts IS NULL THEN booked('filtered', '')
            WHEN left_out.account = 'duplicate' AND refused.detail IS NOT NULL
                THEN booked('rejected', refused.detail || '; for ' || entries.id || ', a duplicate ' || left_out.detail)
            ELSE left_out
        END AS booking
    FROM (FROM of_recounts WHERE NOT is_counted) new
    -- A record is shown once in a window.
    ANTI JOIN (FROM taken_out UNION ALL FROM kept WHERE counted_at IS NOT NULL) USING (origin, aggregate, key, start_ms)
    JOIN entries ON entries.entry = new.recount
    LEFT JOIN (SELECT origin, refusal FROM stories WHERE refusal IS NOT NULL) USING (origin)
    LEFT JOIN (
        SELECT origin, recount, booking.detail FROM of_jobs WHERE rowid IN (
            SELECT arg_min(rowid, event) FROM of_jobs
            WHERE is_replaced AND booking.account = 'rejected' GROUP BY origin, recount
        )
    ) refused USING (origin, recount)
)
SELECT origin, event, turn, aggregate, plan, key, start_ms, end_ms, time_ms, amounts, is_asked,
    booking, counted_at, is_committed
FROM (
    FROM kept UNION ALL BY NAME FROM taken_out UNION ALL BY NAME FROM counted UNION ALL BY NAME FROM uncounted
);
DROP TABLE outcomes; DROP TABLE of_jobs; DROP TABLE of_recounts;
"""

WITHOUT_RECOUNTS = "CREATE OR REPLACE VIEW by_recounts AS FROM by_jobs;"

BY_VOIDS = f"""
CREATE OR REPLACE TABLE voided AS
SELECT origin, taker IS NOT NULL AS is_taken, entries.id, entries.reason
FROM stories
LEFT JOIN (SELECT origin, max(void) AS taker FROM taken GROUP BY origin) USING (origin)
LEFT JOIN void_origins USING (origin)
LEFT JOIN void_ids USING (event_id)
JOIN entries ON entries.entry = coalesce(taker, least(void_origins.void, void_ids.void));

-- Each event with its account. It counts until a void has taken it, even if its id is void.
CREATE OR REPLACE VIEW accounts AS
SELECT by_recounts.* EXCLUDE (booking), unnest(
    CASE WHEN voided.id IS NULL OR booking = booked{UNLISTED} THEN booking
        WHEN (is_taken AND counts(booking.account)) OR booking.account IN ('duplicate', 'unknown')
            THEN booked('voided', 'by ' || voided.id || ': ' || voided.reason)
        WHEN counts(booking.account)
            THEN booked(booking.account, 'void by ' || id || ', but not taken out yet: run `surecount void --settle`')
        ELSE booking
    END
)
FROM by_recounts LEFT JOIN voided USING (origin);
"""
