-- Tables of version 5, written by surecount 0.5.0. tests/unit/answers/view/test_version_5.py says what they hold.
BEGIN TRANSACTION;
CREATE TABLE _adjusted (
	name TEXT NOT NULL,
	window_start TEXT NOT NULL,
	digest TEXT NOT NULL,
	window_end TEXT NOT NULL,
	unshown BIGINT NOT NULL,
	content TEXT NOT NULL,
	PRIMARY KEY (name, window_start, digest)
);
CREATE TABLE _books (
	topic TEXT NOT NULL,
	partition INTEGER NOT NULL,
	name TEXT NOT NULL,
	records BIGINT NOT NULL,
	sample TEXT,
	adjusted BIGINT,
	voided BIGINT,
	PRIMARY KEY (topic, partition, name)
);
INSERT INTO "_books" VALUES('shop.results',0,'per_customer',3,NULL,0,0);
INSERT INTO "_books" VALUES('shop.corrections',0,'per_customer',1,NULL,0,0);
CREATE TABLE _missing (
	topic TEXT NOT NULL,
	partition INTEGER NOT NULL,
	first_offset BIGINT NOT NULL,
	last_offset BIGINT NOT NULL,
	reason TEXT NOT NULL,
	ended_by BIGINT,
	started_by BIGINT,
	PRIMARY KEY (topic, partition, first_offset)
);
CREATE TABLE _positions (
	topic TEXT NOT NULL,
	partition INTEGER NOT NULL,
	next_offset BIGINT NOT NULL,
	topic_id TEXT,
	complete_ms BIGINT,
	closed_until TEXT,
	rounded_until BIGINT,
	PRIMARY KEY (topic, partition)
);
INSERT INTO "_positions" VALUES('shop.corrections',0,1,NULL,NULL,'2026-01-05T01:00:00.000Z',NULL);
INSERT INTO "_positions" VALUES('shop.results',0,3,NULL,NULL,'2026-01-05T01:00:00.000Z',NULL);
CREATE TABLE _running_positions (
	topic TEXT NOT NULL,
	partition INTEGER NOT NULL,
	next_offset BIGINT NOT NULL,
	topic_id TEXT,
	complete_ms BIGINT,
	closed_until TEXT,
	noted_ms BIGINT,
	PRIMARY KEY (topic, partition)
);
INSERT INTO "_running_positions" VALUES('shop.running',0,1,NULL,1799412643076,NULL,NULL);
CREATE TABLE _tables (
	name TEXT NOT NULL,
	content TEXT NOT NULL,
	PRIMARY KEY (name)
);
INSERT INTO "_tables" VALUES('per_customer','{"aggregate": "per_customer", "key": [["customer", "str", "customer"]], "sum": {"price": "price", "updated_at": "updated_at"}, "parts": [], "calendar": null, "adjustment": ["adjustment", "reason"], "running": ["per_customer_running", "_digest", "as_of"], "partial": "partial", "identity": null, "types": {}}');
CREATE TABLE _view (
	id TEXT NOT NULL,
	pipeline TEXT NOT NULL,
	version INTEGER NOT NULL,
	kept_since TEXT,
	PRIMARY KEY (id)
);
INSERT INTO "_view" VALUES('10ed95f42c45','shop',5,NULL);
CREATE TABLE per_customer (
	customer TEXT NOT NULL,
	window_start TEXT NOT NULL,
	window_end TEXT NOT NULL,
	count BIGINT NOT NULL,
	late BIGINT NOT NULL,
	price BLOB,
	updated_at BLOB,
	partial BOOLEAN DEFAULT 0 NOT NULL,
	PRIMARY KEY (customer, window_start, window_end)
);
INSERT INTO "per_customer" VALUES('ada','2026-01-05T00:00:00.000Z','2026-01-05T01:00:00.000Z',2,1,'9.50',4,0);
INSERT INTO "per_customer" VALUES('bob','2026-01-05T00:00:00.000Z','2026-01-05T01:00:00.000Z',1,0,'99.00',2,0);
INSERT INTO "per_customer" VALUES('eve','2026-01-05T00:00:00.000Z','2026-01-05T01:00:00.000Z',1,0,'250.00','1000000000000000000000000000001',0);
CREATE TABLE per_customer_all_keys (
	window_start TEXT NOT NULL,
	window_end TEXT NOT NULL,
	count BIGINT NOT NULL,
	late BIGINT NOT NULL,
	price BLOB,
	updated_at BLOB,
	partial BOOLEAN DEFAULT 0 NOT NULL,
	PRIMARY KEY (window_start, window_end)
);
INSERT INTO "per_customer_all_keys" VALUES('2026-01-05T00:00:00.000Z','2026-01-05T01:00:00.000Z',4,1,'358.50','1000000000000000000000000000007',0);
CREATE TABLE per_customer_corrections (
	partition INTEGER NOT NULL,
	kafka_offset BIGINT NOT NULL,
	customer TEXT NOT NULL,
	window_start TEXT NOT NULL,
	window_end TEXT NOT NULL,
	count BIGINT NOT NULL,
	late_by_ms BIGINT NOT NULL,
	price BLOB,
	updated_at BLOB,
	partial BOOLEAN DEFAULT 0 NOT NULL,
	adjustment TEXT,
	reason TEXT,
	PRIMARY KEY (partition, kafka_offset)
);
INSERT INTO "per_customer_corrections" VALUES(0,0,'ada','2026-01-05T00:00:00.000Z','2026-01-05T01:00:00.000Z',1,5000,'0.50',3,0,NULL,NULL);
CREATE TABLE per_customer_running (
	customer TEXT,
	window_start TEXT NOT NULL,
	window_end TEXT NOT NULL,
	count BIGINT NOT NULL,
	late BIGINT NOT NULL,
	price BLOB,
	updated_at BLOB,
	partial BOOLEAN DEFAULT 0 NOT NULL,
	as_of TEXT NOT NULL,
	_digest TEXT NOT NULL,
	PRIMARY KEY (window_start, _digest)
);
INSERT INTO "per_customer_running" VALUES('ada','2026-01-05T01:00:00.000Z','2026-01-05T02:00:00.000Z',1,0,'7.25',4,0,'2026-01-06T09:00:00.000Z','956072d08b52efd38b3765b80d60b9ac');
CREATE INDEX _windows_8714381f815c ON per_customer (window_start);
CREATE INDEX _corrections_8714381f815c ON per_customer_corrections (customer, window_start);
CREATE INDEX _keys_adb4582dc8bc ON "per_customer_running" ("customer", "window_start");
COMMIT;
