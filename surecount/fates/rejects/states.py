"""The state of each reject, as SQL. What recounts and voids have done with a record, it takes from ``table.accounts``.

``BY_RECORDS`` needs only the rejects and the journal. ``BY_EVENTS`` needs the other records of their events.
"""

from __future__ import annotations

from enum import StrEnum

from surecount.engine.fields import reasons

BY_LIMITS = (reasons.RECORD_TOO_LARGE, reasons.OUT_OF_MEMORY, reasons.INTERNAL_ERROR)
"""Reasons that do not follow from a record and a configuration alone."""
PRESENT = 0
"""Stands for the present rules where the number of a recount is expected."""


class State(StrEnum):
    """Whether a reject is open, or what has settled it."""

    OPEN = "open"
    REPLAYED = "replayed"
    RECOUNTED = "recounted"
    FILTERED = "filtered"
    COUNTED = "counted"
    VOID = "void"
    DISMISSED = "dismissed"


TABLES = """
-- Each reject. It is deduplicated if a replay would send it to the job that drops copies.
CREATE TABLE rejects (
    place BIGINT, origin BIGINT, read_at BIGINT, written_ms BIGINT, kafka_ms BIGINT, reason TEXT, job TEXT,
    pathway TEXT, recount BIGINT, is_deduplicated BOOL, has_value BOOL, replay_of TEXT
);
-- The selected ones, and their windows. A replay has sent one, or has passed it: sent, or left out for good.
CREATE TABLE selected (
    place BIGINT, digest TEXT, times BIGINT[], is_undated BOOL, event_id BLOB, is_sent BOOL, is_passed BOOL
);
CREATE TABLE windows (place BIGINT, aggregate TEXT, start_ms BIGINT, end_ms BIGINT);
-- A record with this content says that it is the replay of an earlier reject. It has a place if it is a reject, too.
CREATE TABLE replays (place BIGINT, earlier BIGINT, content BLOB);
CREATE TABLE contents (place BIGINT, content BLOB);


CREATE VIEW suspects AS SELECT place, digest, reason, times, kafka_ms FROM selected JOIN rejects USING (place);
"""

COVER_TABLES = """
-- The entries that dismiss or withhold rejects. A large one has no digests, and covers a range: the rejects before a
-- place, or the raw records that were sent before it was written.
CREATE TABLE covered_digests (entry INT, kind TEXT, digest TEXT);
CREATE TABLE covered_ranges (
    entry INT, kind TEXT, reason TEXT, first_ms BIGINT, after_ms BIGINT, end_place BIGINT, written_ms BIGINT
);
"""

COVERS = """
-- A suspect is a reject or its raw record. Without a reason, any range may cover it.
CREATE OR REPLACE TABLE covers AS
SELECT place,
    arg_min(entry, (is_large, entry)) FILTER (kind = 'dismiss') AS dismissal,
    arg_min(entry, (is_large, entry)) FILTER (kind = 'withhold') AS withheld
FROM (
    SELECT place, entry, kind, false AS is_large FROM suspects JOIN covered_digests USING (digest)
    UNION ALL
    SELECT place, entry, kind, true
    FROM (SELECT place, reason, kafka_ms, unnest(times) AS time_ms FROM suspects) suspect
    JOIN covered_ranges ranges ON first_ms <= time_ms AND time_ms < after_ms
    WHERE coalesce(suspect.reason = ranges.reason, true)
        AND coalesce(part_of(end_place) = part_of(place) AND place < end_place, kafka_ms <= written_ms)
)
GROUP BY place;
"""

NEAR_RECOUNTS = """
SELECT DISTINCT place, recount FROM windows JOIN spans ON first_ms < end_ms AND start_ms < after_ms
"""
"""The recounts that may have counted each reject."""

UNCOUNTED = (
    "CREATE VIEW recounted_rejects AS SELECT 0 AS place, 0 AS recount, true AS is_counted, true AS is_filtered LIMIT 0;"
)

RECOUNTED = f"""
-- What the recounts that have read the record of a reject have made of it.
CREATE TABLE recounted_rejects AS
SELECT place, rereads.recount,
    -- A reject that has lost its value would pass for a tombstone, which any filter leaves out.
    if(has_value, is_accepted, rejects.reason = '{reasons.BEYOND_HORIZON}') AS is_counted,
    has_value AND NOT is_accepted AND rereads.reason IS NULL AS is_filtered
FROM rejects JOIN rereads USING (origin)
WHERE is_read AND rejects.reason NOT IN {BY_LIMITS};
"""

BY_RECORDS = f"""
-- The windows that no recount has put a reject in. One that has rejected a record has left earlier ones alone.
CREATE VIEW lacking AS
SELECT windows.*, spans.recount
FROM windows
LEFT JOIN spans ON has_window(spans, windows)
LEFT JOIN (SELECT place, recount FROM rejects WHERE recount IS NOT NULL) of_recount USING (place)
ANTI JOIN (FROM recounted_rejects WHERE is_counted) taken_in
    ON taken_in.place = windows.place AND taken_in.recount = spans.recount
WHERE coalesce(of_recount.recount, 0) <= coalesce(spans.recount, 0);

CREATE TABLE states AS
WITH partly_recounted AS (
    -- A replay leaves out what a recount has taken into only some aggregates.
    SELECT DISTINCT place FROM recounted_rejects JOIN selected USING (place) JOIN spans USING (recount)
    WHERE is_counted AND first_ms <= times[1] AND times[1] < after_ms
)
SELECT selected.place, withheld, dismissal,
    CASE WHEN is_sent THEN '{State.REPLAYED}'
        WHEN lacks.place IS NULL THEN '{State.RECOUNTED}'
        WHEN void_origins.void IS NOT NULL THEN '{State.VOID}'
        WHEN dismissal IS NOT NULL THEN '{State.DISMISSED}'
        WHEN is_filtered THEN '{State.FILTERED}'
        WHEN withheld IS NOT NULL OR NOT is_passed OR partly_recounted.place IS NOT NULL THEN '{State.OPEN}'
        -- The replay has passed it and not sent it, so it has found its event.
        WHEN is_deduplicated THEN '{State.COUNTED}'
        ELSE '{State.REPLAYED}'
    END AS state
FROM selected
JOIN rejects USING (place)
LEFT JOIN covers USING (place)
LEFT JOIN void_origins USING (origin)
-- A record is filtered for all aggregates or for none, so the newest recount of any of its windows decides.
LEFT JOIN (SELECT place, max(recount) AS newest FROM lacking GROUP BY place) lacks ON lacks.place = selected.place
LEFT JOIN recounted_rejects ON recounted_rejects.place = selected.place AND recounted_rejects.recount = newest
LEFT JOIN partly_recounted ON partly_recounted.place = selected.place;

CREATE VIEW items AS FROM rejects JOIN selected USING (place) JOIN states USING (place);
"""

BY_REPLAYS = f"""
-- Any producer can set a replay's header, so a copy also has to have the content of its reject.
UPDATE states SET state = '{State.REPLAYED}'
WHERE state = '{State.OPEN}' AND place IN (
    SELECT earlier FROM replays JOIN contents ON contents.place = earlier AND contents.content = replays.content
);
"""

ONE_OF_A_RECORD = f"""
-- A record that fails again is one item. Its rejects may be in any partitions, so their order tells nothing.
UPDATE states SET state = '{State.REPLAYED}'
WHERE place IN (
    WITH left_over AS (
        SELECT place, digest FROM selected JOIN states USING (place)
        WHERE state IN ('{State.OPEN}', '{State.DISMISSED}')
    )
    SELECT place FROM left_over
    JOIN (SELECT digest, max(place) AS kept FROM left_over GROUP BY digest HAVING count(*) > 1) USING (digest)
    WHERE place < kept
);
"""

SEARCH_TABLES = """
-- The places at which the record of a reject has been: the one that it states has the depth 0.
CREATE TABLE origins (place BIGINT, origin BIGINT, depth INT);
-- The records that may have a sought event, and the events that the jobs have counted, or may have.
CREATE TABLE candidates (place BIGINT, event_id BLOB);
CREATE TABLE counted_events (event_id BLOB, why TEXT, rank INT);
CREATE TABLE unsure_events (event_id BLOB);
-- The windows in which a reject would count, by the present rules or by those of a recount.
CREATE TABLE wanted (place BIGINT, recount INT, aggregate TEXT, time_ms BIGINT, start_ms BIGINT, end_ms BIGINT);
CREATE TABLE recounted_in (place BIGINT, recount INT, aggregate TEXT, time_ms BIGINT);
-- A recount has a gap if some records that it has read, up to a Kafka timestamp, cannot be found any more.
CREATE TABLE gaps (recount INT, why TEXT, until_ms BIGINT);
CREATE TABLE taking_spans (aggregate TEXT, first_ms BIGINT, after_ms BIGINT);
CREATE TABLE present_aggregates (aggregate TEXT);
"""

RECOUNTED_IN = """
-- The windows in which a recount has counted the event of a reject. What an earlier recount than the one that has
-- rejected it has counted is taken out since.
INSERT INTO recounted_in
SELECT place, chosen.recount, events.aggregate, time_ms
FROM sought
JOIN chosen USING (event_id)
JOIN events ON events.record = chosen.record AND events.recount = chosen.recount
JOIN spans ON spans.recount = chosen.recount AND has_window(spans, events)
WHERE chosen.recount >= coalesce(sought.recount, 0) AND events.aggregate IN (FROM present_aggregates);
"""

FINDINGS = f"""
-- The windows that still lack a recounted event. A copy may have another event time than the reject.
CREATE TABLE missing AS
SELECT wanted.* FROM wanted JOIN sought USING (place) SEMI JOIN recounted_in USING (place)
WHERE wanted.recount = {PRESENT} AND (reason IN {BY_LIMITS} OR (
    (place, aggregate, time_ms) NOT IN (SELECT (place, aggregate, time_ms) FROM recounted_in) AND (
        (place, time_ms) IN (SELECT (place, time_ms) FROM recounted_in)
        OR (place, aggregate) NOT IN (SELECT (place, aggregate) FROM recounted_in)
    )
));

CREATE TABLE findings AS
SELECT place, voids.id AS void, if(is_deduplicated, counted.why, NULL) AS counted, recounts.id AS recounted_by, lacks
FROM sought
LEFT JOIN void_ids USING (event_id)
LEFT JOIN (SELECT place, arg_min(void, depth) AS void FROM origins JOIN void_origins USING (origin) GROUP BY place) own
    USING (place)
LEFT JOIN entries voids ON voids.entry = coalesce(void_ids.void, own.void)
LEFT JOIN (SELECT event_id, arg_min(why, rank) AS why FROM counted_events GROUP BY event_id) counted USING (event_id)
LEFT JOIN (SELECT place, max(recount) AS newest FROM recounted_in GROUP BY place) USING (place)
LEFT JOIN entries recounts ON recounts.entry = newest
LEFT JOIN (
    SELECT place, array_to_string(list_sort(list_distinct(list(aggregate))), ', ') AS lacks FROM missing GROUP BY place
) USING (place);
"""

BY_EVENTS = f"""
UPDATE states SET state = found FROM (
    SELECT place,
        CASE WHEN void IS NOT NULL THEN '{State.VOID}'
            WHEN counted IS NOT NULL THEN '{State.COUNTED}'
            WHEN recounted_by IS NOT NULL AND lacks IS NULL AND reason NOT IN {BY_LIMITS} THEN '{State.RECOUNTED}'
        END AS found
    FROM findings JOIN sought USING (place)
) settled
WHERE settled.place = states.place AND found IS NOT NULL;
"""

HIDDEN_BY_GAPS = f"""
-- The rejects of which a gap may have a copy that counts. Where no recount has taken anything in, a window has only
-- events that the job has counted, and the search finds these.
CREATE TABLE hidden AS
SELECT place, arg_max(why, recount) AS gap FROM (
    SELECT wanted.place, gaps.recount, why
    FROM wanted
    JOIN gaps ON wanted.recount IN ({PRESENT}, gaps.recount)
    JOIN sought USING (place)
    LEFT JOIN spans ON spans.recount = gaps.recount AND has_window(spans, wanted)
    LEFT JOIN taking_spans ON has_window(taking_spans, wanted)
    GROUP BY wanted.place, gaps.recount, why, until_ms, kafka_ms
    HAVING least(min(time_ms), kafka_ms) <= until_ms
        AND bool_or(spans.recount IS NOT NULL AND taking_spans.aggregate IS NOT NULL)
)
GROUP BY place;
"""
