-- Tables of version 5, written by surecount 0.5.0. tests/unit/answers/view/test_version_5.py says what they hold.
CREATE SCHEMA shop;
CREATE TABLE shop._adjusted (
    name text NOT NULL,
    window_start timestamp with time zone NOT NULL,
    digest text NOT NULL,
    window_end timestamp with time zone NOT NULL,
    unshown bigint NOT NULL,
    content text NOT NULL
);
CREATE TABLE shop._books (
    topic text NOT NULL,
    partition integer NOT NULL,
    name text NOT NULL,
    records bigint NOT NULL,
    sample text,
    adjusted bigint,
    voided bigint
);
CREATE TABLE shop._missing (
    topic text NOT NULL,
    partition integer NOT NULL,
    first_offset bigint NOT NULL,
    last_offset bigint NOT NULL,
    reason text NOT NULL,
    ended_by bigint,
    started_by bigint
);
CREATE TABLE shop._positions (
    topic text NOT NULL,
    partition integer NOT NULL,
    next_offset bigint NOT NULL,
    topic_id text,
    complete_ms bigint,
    closed_until timestamp with time zone,
    rounded_until bigint
);
CREATE TABLE shop._running_positions (
    topic text NOT NULL,
    partition integer NOT NULL,
    next_offset bigint NOT NULL,
    topic_id text,
    complete_ms bigint,
    closed_until timestamp with time zone,
    noted_ms bigint
);
CREATE TABLE shop._tables (
    name text NOT NULL,
    content text NOT NULL
);
CREATE TABLE shop._view (
    id text NOT NULL,
    pipeline text NOT NULL,
    version integer NOT NULL,
    kept_since timestamp with time zone
);
CREATE TABLE shop.per_customer (
    customer text NOT NULL COLLATE pg_catalog."C",
    window_start timestamp with time zone NOT NULL,
    window_end timestamp with time zone NOT NULL,
    count bigint NOT NULL,
    late bigint NOT NULL,
    price numeric,
    updated_at numeric,
    partial boolean DEFAULT false NOT NULL
);
CREATE TABLE shop.per_customer_all_keys (
    window_start timestamp with time zone NOT NULL,
    window_end timestamp with time zone NOT NULL,
    count bigint NOT NULL,
    late bigint NOT NULL,
    price numeric,
    updated_at numeric,
    partial boolean DEFAULT false NOT NULL
);
CREATE TABLE shop.per_customer_corrections (
    partition integer NOT NULL,
    kafka_offset bigint NOT NULL,
    customer text NOT NULL COLLATE pg_catalog."C",
    window_start timestamp with time zone NOT NULL,
    window_end timestamp with time zone NOT NULL,
    count bigint NOT NULL,
    late_by_ms bigint NOT NULL,
    price numeric,
    updated_at numeric,
    partial boolean DEFAULT false NOT NULL,
    adjustment text,
    reason text
);
CREATE TABLE shop.per_customer_running (
    customer text COLLATE pg_catalog."C",
    window_start timestamp with time zone NOT NULL,
    window_end timestamp with time zone NOT NULL,
    count bigint NOT NULL,
    late bigint NOT NULL,
    price numeric,
    updated_at numeric,
    partial boolean DEFAULT false NOT NULL,
    as_of timestamp with time zone NOT NULL,
    _digest text NOT NULL
);
INSERT INTO shop._books VALUES ('shop.results', 0, 'per_customer', 3, NULL, 0, 0);
INSERT INTO shop._books VALUES ('shop.corrections', 0, 'per_customer', 1, NULL, 0, 0);
INSERT INTO shop._positions VALUES ('shop.corrections', 0, 1, NULL, NULL, '2026-01-05 01:00:00+00', NULL);
INSERT INTO shop._positions VALUES ('shop.results', 0, 3, NULL, NULL, '2026-01-05 01:00:00+00', NULL);
INSERT INTO shop._running_positions VALUES ('shop.running', 0, 1, NULL, 1799412645644, NULL, NULL);
INSERT INTO shop._tables VALUES ('per_customer', '{"aggregate": "per_customer", "key": [["customer", "str", "customer"]], "sum": {"price": "price", "updated_at": "updated_at"}, "parts": [], "calendar": null, "adjustment": ["adjustment", "reason"], "running": ["per_customer_running", "_digest", "as_of"], "partial": "partial", "identity": null, "types": {}}');
INSERT INTO shop._view VALUES ('bfd1f598bbc3', 'shop', 5, NULL);
INSERT INTO shop.per_customer VALUES ('ada', '2026-01-05 00:00:00+00', '2026-01-05 01:00:00+00', 2, 1, 9.50, 4, false);
INSERT INTO shop.per_customer VALUES ('bob', '2026-01-05 00:00:00+00', '2026-01-05 01:00:00+00', 1, 0, 99.00, 2, false);
INSERT INTO shop.per_customer VALUES ('eve', '2026-01-05 00:00:00+00', '2026-01-05 01:00:00+00', 1, 0, 250.00, 1000000000000000000000000000001, false);
INSERT INTO shop.per_customer_all_keys VALUES ('2026-01-05 00:00:00+00', '2026-01-05 01:00:00+00', 4, 1, 358.50, 1000000000000000000000000000007, false);
INSERT INTO shop.per_customer_corrections VALUES (0, 0, 'ada', '2026-01-05 00:00:00+00', '2026-01-05 01:00:00+00', 1, 5000, 0.50, 3, false, NULL, NULL);
INSERT INTO shop.per_customer_running VALUES ('ada', '2026-01-05 01:00:00+00', '2026-01-05 02:00:00+00', 1, 0, 7.25, 4, false, '2026-01-06 09:00:00+00', '956072d08b52efd38b3765b80d60b9ac');
ALTER TABLE ONLY shop._adjusted
    ADD CONSTRAINT _adjusted_pkey PRIMARY KEY (name, window_start, digest);
ALTER TABLE ONLY shop._books
    ADD CONSTRAINT _books_pkey PRIMARY KEY (topic, partition, name);
ALTER TABLE ONLY shop._missing
    ADD CONSTRAINT _missing_pkey PRIMARY KEY (topic, partition, first_offset);
ALTER TABLE ONLY shop._positions
    ADD CONSTRAINT _positions_pkey PRIMARY KEY (topic, partition);
ALTER TABLE ONLY shop._running_positions
    ADD CONSTRAINT _running_positions_pkey PRIMARY KEY (topic, partition);
ALTER TABLE ONLY shop._tables
    ADD CONSTRAINT _tables_pkey PRIMARY KEY (name);
ALTER TABLE ONLY shop._view
    ADD CONSTRAINT _view_pkey PRIMARY KEY (id);
ALTER TABLE ONLY shop.per_customer_all_keys
    ADD CONSTRAINT per_customer_all_keys_pkey PRIMARY KEY (window_start, window_end);
ALTER TABLE ONLY shop.per_customer_corrections
    ADD CONSTRAINT per_customer_corrections_pkey PRIMARY KEY (partition, kafka_offset);
ALTER TABLE ONLY shop.per_customer
    ADD CONSTRAINT per_customer_pkey PRIMARY KEY (customer, window_start, window_end);
ALTER TABLE ONLY shop.per_customer_running
    ADD CONSTRAINT per_customer_running_pkey PRIMARY KEY (window_start, _digest);
CREATE INDEX _corrections_96d1bbc627bc ON shop.per_customer_corrections USING btree (customer, window_start);
CREATE INDEX _keys_65380d35d388 ON shop.per_customer_running USING btree (customer, window_start);
CREATE INDEX _windows_96d1bbc627bc ON shop.per_customer USING btree (window_start);
