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
INSERT INTO "_adjusted" VALUES('measures','2026-09-11T14:15:00.000Z','e6b80f8d3a0d8fc8ae3f9ec1df6e3c7c','2026-09-11T14:16:00.000Z',0,'{"ordinary":null,"newest":["recount-1",[1,0,{"amount":336},false,[["min","tax","246.46"],["has_min","tax",true],["max","amount",336],["has_max","amount",true],["max","weight","34.6"],["has_max","weight",true],["avg_sum","amount",336],["avg_count","amount",1],["latest_text","id","event 346"],["latest_time","id","2026-09-11T14:15:00.000Z"],["has_latest","id",true],["distinct","id",1],["lower_bound","id",false],["distinct","shard",1],["lower_bound","shard",false],["distinct","user",1],["lower_bound","user",false]]],[11],[3]],"results":[],"has_unlisted":false}');
INSERT INTO "_adjusted" VALUES('sums','2026-09-11T14:15:00.000Z','f151e44a014600da55a16eb8c87bdfc9','2026-09-11T14:16:00.000Z',0,'{"ordinary":null,"newest":["recount-1",[1,0,{"amount":336,"tax":"246.46","weight":"34.60000000000000142108547152020037174224853515625"},false,[]],[11],[3]],"results":[],"has_unlisted":false}');
INSERT INTO "_adjusted" VALUES('measures','2026-09-21T14:15:00.000Z','86d2cd789dcd18f89754a80a6dd17073','2026-09-21T14:16:00.000Z',0,'{"ordinary":[41,1,{},false,[]],"newest":["void-2",[40,0,{"amount":2313},false,[["min","tax","-99.01"],["has_min","tax",true],["max","amount",330],["has_max","amount",true],["max","weight","34.0"],["has_max","weight",true],["avg_sum","amount",2313],["avg_count","amount",40],["latest_text","id","event 118"],["latest_time","id","2026-09-21T14:15:59.000Z"],["has_latest","id",true],["distinct","id",40],["lower_bound","id",false],["distinct","shard",2],["lower_bound","shard",false],["distinct","user",5],["lower_bound","user",false]]],[11],[6]],"results":[],"has_unlisted":true}');
INSERT INTO "_adjusted" VALUES('measures','2026-09-21T14:16:00.000Z','9bb098c35268db0d7bf126ae9735458e','2026-09-21T14:17:00.000Z',-1,'{"ordinary":null,"newest":null,"results":[],"has_unlisted":false}');
INSERT INTO "_adjusted" VALUES('sums','2026-09-21T14:15:00.000Z','2eea9242e6c902c3cdcabc30f2113966','2026-09-21T14:16:00.000Z',0,'{"ordinary":[20,0,{},false,[]],"newest":["void-2",[19,0,{"amount":963,"tax":"-754.99","weight":"115.3000000000000041799896877137143746949732303619384765625"},false,[]],[11],[6]],"results":[],"has_unlisted":true}');
INSERT INTO "_adjusted" VALUES('sums','2026-09-21T14:16:00.000Z','0f84c1ee5fc0572ad03a265b2f9b03f9','2026-09-21T14:17:00.000Z',-1,'{"ordinary":null,"newest":null,"results":[],"has_unlisted":false}');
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
INSERT INTO "_books" VALUES('shop.corrections',0,'measures',0,NULL,-1,2);
INSERT INTO "_books" VALUES('shop.corrections',0,'sums',0,NULL,-1,2);
INSERT INTO "_books" VALUES('shop.rejects',0,'not_json',2,'{"reject": "0@3", "when": "2027-01-09T21:44:05.726Z", "job": "shop.aggregate", "version": "0.6.0", "pathway": "main", "topic": "shop.in", "partition": 0, "offset": 100, "reason": "not_json", "detail": "Expecting value: line 1 column 1 (char 0)", "key": "", "value": "not JSON", "headers": {}, "written_ms": 1799531080544}',0,0);
INSERT INTO "_books" VALUES('shop.rejects',0,'missing_field',2,'{"reject": "0@4", "when": "2027-01-09T21:44:05.726Z", "job": "shop.aggregate", "version": "0.6.0", "pathway": "main", "topic": "shop.in", "partition": 0, "offset": 101, "reason": "missing_field", "detail": "''ts'' is missing", "key": "", "value": "{\"id\": \"no time\"}", "headers": {}, "written_ms": 1799531080544}',0,0);
INSERT INTO "_books" VALUES('shop.results',0,'measures',120,NULL,0,0);
INSERT INTO "_books" VALUES('shop.results',0,'sums',120,NULL,0,0);
INSERT INTO "_books" VALUES('shop.rejects',0,'beyond_horizon',1,'{"reject": "0@6", "when": "2027-01-09T21:44:43.689Z", "job": "shop.aggregate", "version": "0.6.0", "pathway": "main", "topic": "shop.in", "partition": 0, "offset": 212, "reason": "beyond_horizon", "detail": "event time 1789136100000, watermark 1790000198500", "key": "", "value": "{\"id\": \"event 346\",\"ts\": 1789136100000,\"who\": \"bob\",\"shard\": 0,\"amount\": 336,\"tax\": \"246.46\",\"weight\": 34.6,\"user\": \"user 11 of the shop''s site\"}", "headers": {}, "written_ms": 1799531084027}',0,0);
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
INSERT INTO "_positions" VALUES('shop.corrections',0,11,'BIPUyXzpTVWdBvsdrNhA6A',1799531201591,'2026-09-21T14:16:00.000Z',NULL);
INSERT INTO "_positions" VALUES('shop.rejects',0,8,'a0cYQ6xISrSfDaldEvujRw',1799531201591,NULL,NULL);
INSERT INTO "_positions" VALUES('shop.results',0,11,'Z23wTecSQ9WUpYcIn4gzXg',1799531201591,'2026-09-21T14:16:00.000Z',NULL);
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
INSERT INTO "_running_positions" VALUES('shop.running',0,21,'MEAackNqTwayNumTRKVEmw',1799531202595,'2026-09-21T14:16:00.000Z',1799531076788);
CREATE TABLE _tables (
	name TEXT NOT NULL, 
	content TEXT NOT NULL, 
	PRIMARY KEY (name)
);
INSERT INTO "_tables" VALUES('sums','{"aggregate": "sums", "key": [["who", "str", "who"], ["shard", "int", "shard"]], "sum": {"amount": "amount", "tax": "tax", "weight": "weight"}, "parts": [], "calendar": null, "adjustment": ["adjustment", "reason"], "updated_at": "updated_at", "exact": {"amount": "amount_exact", "tax": "tax_exact", "weight": "weight_exact"}, "kept_since": "", "partial": "partial", "identity": null, "types": {"amount": ["int", 0], "tax": ["decimal", 2], "weight": ["float", 0]}}');
INSERT INTO "_tables" VALUES('measures','{"aggregate": "measures", "key": [["who", "str", "who"]], "sum": {"amount": "amount"}, "parts": [["min", "tax", "min_tax"], ["has_min", "tax", "has_min_tax"], ["max", "amount", "max_amount"], ["has_max", "amount", "has_max_amount"], ["max", "weight", "max_weight"], ["has_max", "weight", "has_max_weight"], ["avg_sum", "amount", "avg_sum_amount"], ["avg_count", "amount", "avg_count_amount"], ["latest_text", "id", "latest_id"], ["latest_time", "id", "latest_time_id"], ["has_latest", "id", "has_latest_id"], ["distinct", "id", "distinct_id"], ["lower_bound", "id", "lower_bound_id"], ["distinct", "shard", "distinct_shard"], ["lower_bound", "shard", "lower_bound_shard"], ["distinct", "user", "distinct_user"], ["lower_bound", "user", "lower_bound_user"], ["unsettled_distinct", "id", "unsettled_distinct_id"]], "calendar": null, "adjustment": ["adjustment", "reason"], "running": ["measures_running", "_digest", "as_of"], "updated_at": "updated_at", "exact": {"amount": "amount_exact", "min_tax": "min_tax_exact", "max_amount": "max_amount_exact", "max_weight": "max_weight_exact", "avg_sum_amount": "avg_sum_amount_exact"}, "kept_since": "", "partial": "partial", "identity": null, "types": {"amount": ["int", 0], "tax": ["decimal", 2], "weight": ["float", 0], "id": ["string", 0], "shard": ["int", 0], "user": ["string", 0]}}');
CREATE TABLE _view (
	id TEXT NOT NULL, 
	pipeline TEXT NOT NULL, 
	version INTEGER NOT NULL, 
	kept_since TEXT, 
	updated_at TEXT, 
	PRIMARY KEY (id)
);
INSERT INTO "_view" VALUES('247993972c9e','shop',7,NULL,'2027-01-09T21:45:06.016Z');
CREATE TABLE measures (
	who TEXT NOT NULL, 
	window_start TEXT NOT NULL, 
	window_end TEXT NOT NULL, 
	count BIGINT NOT NULL, 
	late BIGINT NOT NULL, 
	amount BLOB, 
	min_tax BLOB, 
	has_min_tax BOOLEAN, 
	max_amount BLOB, 
	has_max_amount BOOLEAN, 
	max_weight BLOB, 
	has_max_weight BOOLEAN, 
	avg_sum_amount BLOB, 
	avg_count_amount BLOB, 
	latest_id TEXT, 
	latest_time_id TEXT, 
	has_latest_id BOOLEAN, 
	distinct_id BLOB, 
	lower_bound_id BOOLEAN, 
	distinct_shard BLOB, 
	lower_bound_shard BOOLEAN, 
	distinct_user BLOB, 
	lower_bound_user BOOLEAN, 
	partial BOOLEAN DEFAULT 0 NOT NULL, 
	updated_at TEXT, 
	amount_exact BLOB, 
	min_tax_exact BLOB, 
	max_amount_exact BLOB, 
	max_weight_exact BLOB, 
	avg_sum_amount_exact BLOB, "unsettled_distinct_id" BOOLEAN, 
	PRIMARY KEY (who, window_start, window_end)
);
INSERT INTO "measures" VALUES('ada','2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',40,0,1.94e+20,-100.0,1,1.07e+19,1,11.700000000000001,1,1.94e+20,40,'event 117','2026-09-21T14:15:58.500Z',1,40,0,2,0,4,0,0,'2027-01-09T21:44:36.932Z','194000000000000000000','-100.00','10700000000000000000','11.700000000000001','194000000000000000000',NULL);
INSERT INTO "measures" VALUES('bob','2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',40,0,2313,-99.01,1,330,1,34.0,1,2313,40,'event 118','2026-09-21T14:15:59.000Z',1,40,0,2,0,5,0,0,'2027-01-09T21:45:06.016Z',2313,'-99.01',330,'34.0',2313,NULL);
INSERT INTO "measures" VALUES('ç"\','2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',40,0,2.02e+20,-98.02,1,1.09e+19,1,11.9,1,2.02e+20,40,'event 119','2026-09-21T14:15:59.500Z',1,40,0,2,0,4,0,0,'2027-01-09T21:44:36.932Z','202000000000000000000','-98.02','10900000000000000000','11.9','202000000000000000000',NULL);
INSERT INTO "measures" VALUES('bob','2026-09-11T14:15:00.000Z','2026-09-11T14:16:00.000Z',1,1,336,246.46,1,336,1,34.6,1,336,1,'event 346','2026-09-11T14:15:00.000Z',1,1,0,1,0,1,0,0,'2027-01-09T21:44:59.998Z',336,'246.46',336,'34.6',336,NULL);
CREATE TABLE measures_all_keys (
	window_start TEXT NOT NULL, 
	window_end TEXT NOT NULL, 
	count BIGINT NOT NULL, 
	late BIGINT NOT NULL, 
	amount BLOB, 
	min_tax BLOB, 
	has_min_tax BOOLEAN, 
	max_amount BLOB, 
	has_max_amount BOOLEAN, 
	max_weight BLOB, 
	has_max_weight BOOLEAN, 
	avg_sum_amount BLOB, 
	avg_count_amount BLOB, 
	latest_id TEXT, 
	latest_time_id TEXT, 
	has_latest_id BOOLEAN, 
	partial BOOLEAN DEFAULT 0 NOT NULL, 
	updated_at TEXT, 
	amount_exact BLOB, 
	min_tax_exact BLOB, 
	max_amount_exact BLOB, 
	max_weight_exact BLOB, 
	avg_sum_amount_exact BLOB, 
	PRIMARY KEY (window_start, window_end)
);
INSERT INTO "measures_all_keys" VALUES('2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',120,0,3.96e+20,-100.0,1,1.09e+19,1,34.0,1,3.96e+20,120,'event 119','2026-09-21T14:15:59.500Z',1,0,'2027-01-09T21:45:06.016Z','396000000000000002313','-100.00','10900000000000000000','34.0','396000000000000002313');
INSERT INTO "measures_all_keys" VALUES('2026-09-11T14:15:00.000Z','2026-09-11T14:16:00.000Z',1,1,336,246.46,1,336,1,34.6,1,336,1,'event 346','2026-09-11T14:15:00.000Z',1,0,'2027-01-09T21:44:59.998Z',336,'246.46',336,'34.6',336);
CREATE TABLE measures_corrections (
	partition INTEGER NOT NULL, 
	kafka_offset BIGINT NOT NULL, 
	who TEXT NOT NULL, 
	window_start TEXT NOT NULL, 
	window_end TEXT NOT NULL, 
	count BIGINT NOT NULL, 
	late_by_ms BIGINT NOT NULL, 
	amount BLOB, 
	min_tax BLOB, 
	has_min_tax BOOLEAN, 
	max_amount BLOB, 
	has_max_amount BOOLEAN, 
	max_weight BLOB, 
	has_max_weight BOOLEAN, 
	avg_sum_amount BLOB, 
	avg_count_amount BLOB, 
	latest_id TEXT, 
	latest_time_id TEXT, 
	has_latest_id BOOLEAN, 
	distinct_id BLOB, 
	lower_bound_id BOOLEAN, 
	distinct_shard BLOB, 
	lower_bound_shard BOOLEAN, 
	distinct_user BLOB, 
	lower_bound_user BOOLEAN, 
	partial BOOLEAN DEFAULT 0 NOT NULL, 
	adjustment TEXT, 
	reason TEXT, 
	updated_at TEXT, 
	amount_exact BLOB, 
	min_tax_exact BLOB, 
	max_amount_exact BLOB, 
	max_weight_exact BLOB, 
	avg_sum_amount_exact BLOB, "unsettled_distinct_id" BOOLEAN, 
	PRIMARY KEY (partition, kafka_offset)
);
INSERT INTO "measures_corrections" VALUES(0,0,'bob','2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',1,13501,330,240.4,1,330,1,34.0,1,330,1,'event 340','2026-09-21T14:15:03.400Z',1,1,0,0,0,1,0,0,NULL,NULL,'2027-01-09T21:44:36.932Z',330,'240.40',330,'34.0',330,NULL);
INSERT INTO "measures_corrections" VALUES(0,3,'bob','2026-09-11T14:15:00.000Z','2026-09-11T14:16:00.000Z',1,0,336,NULL,NULL,NULL,NULL,NULL,NULL,336,1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,0,'recount-1','a backfill','2027-01-09T21:44:59.998Z',336,NULL,NULL,NULL,336,NULL);
INSERT INTO "measures_corrections" VALUES(0,6,'bob','2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',-1,0,3,NULL,NULL,NULL,NULL,NULL,NULL,3,-1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,0,'void-2','tests','2027-01-09T21:45:06.016Z',3,NULL,NULL,NULL,3,NULL);
INSERT INTO "measures_corrections" VALUES(0,7,'bob','2026-09-21T14:16:00.000Z','2026-09-21T14:17:00.000Z',-1,0,-150,NULL,NULL,NULL,NULL,NULL,NULL,-150,-1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,0,'void-2','tests','2027-01-09T21:45:06.016Z',-150,NULL,NULL,NULL,-150,1);
CREATE TABLE measures_running (
	who TEXT, 
	window_start TEXT NOT NULL, 
	window_end TEXT NOT NULL, 
	count BIGINT NOT NULL, 
	late BIGINT NOT NULL, 
	amount BLOB, 
	min_tax BLOB, 
	has_min_tax BOOLEAN, 
	max_amount BLOB, 
	has_max_amount BOOLEAN, 
	max_weight BLOB, 
	has_max_weight BOOLEAN, 
	avg_sum_amount BLOB, 
	avg_count_amount BLOB, 
	latest_id TEXT, 
	latest_time_id TEXT, 
	has_latest_id BOOLEAN, 
	distinct_id BLOB, 
	lower_bound_id BOOLEAN, 
	distinct_shard BLOB, 
	lower_bound_shard BOOLEAN, 
	distinct_user BLOB, 
	lower_bound_user BOOLEAN, 
	partial BOOLEAN DEFAULT 0 NOT NULL, 
	as_of TEXT NOT NULL, 
	_digest TEXT NOT NULL, 
	updated_at TEXT, 
	amount_exact BLOB, 
	min_tax_exact BLOB, 
	max_amount_exact BLOB, 
	max_weight_exact BLOB, 
	avg_sum_amount_exact BLOB, "unsettled_distinct_id" BOOLEAN, 
	PRIMARY KEY (window_start, _digest)
);
INSERT INTO "measures_running" VALUES('ada','2026-09-21T14:16:00.000Z','2026-09-21T14:17:00.000Z',27,0,4.023e+20,20.2,1,1.88e+19,1,19.8,1,4.023e+20,27,'event 198','2026-09-21T14:16:39.000Z',1,27,0,2,0,3,0,0,'2027-01-09T21:44:35.142Z','5f870c2ba632e145da53226ba95f0deb','2027-01-09T21:44:37.602Z','402300000000000000000','20.20','18800000000000000000','19.8','402300000000000000000',NULL);
INSERT INTO "measures_running" VALUES('bob','2026-09-21T14:16:00.000Z','2026-09-21T14:17:00.000Z',26,0,3900,21.21,1,189,1,19.900000000000002,1,3900,26,'event 199','2026-09-21T14:16:39.500Z',1,27,0,2,0,3,0,0,'2027-01-09T21:44:35.214Z','9bb098c35268db0d7bf126ae9735458e','2027-01-09T21:45:06.016Z',3900,'21.21',189,'19.900000000000002',3900,1);
INSERT INTO "measures_running" VALUES('ç"\','2026-09-21T14:16:00.000Z','2026-09-21T14:17:00.000Z',26,0,3.887e+20,22.22,1,1.87e+19,1,19.700000000000003,1,3.887e+20,26,'event 197','2026-09-21T14:16:38.500Z',1,26,0,2,0,3,0,0,'2027-01-09T21:44:35.226Z','93dccfb97c2f0e9bf21a42a359d8b941','2027-01-09T21:44:37.602Z','388700000000000000000','22.22','18700000000000000000','19.700000000000003','388700000000000000000',NULL);
CREATE TABLE sums (
	who TEXT NOT NULL, 
	shard BIGINT NOT NULL, 
	window_start TEXT NOT NULL, 
	window_end TEXT NOT NULL, 
	count BIGINT NOT NULL, 
	late BIGINT NOT NULL, 
	amount BLOB, 
	tax BLOB, 
	weight BLOB, 
	partial BOOLEAN DEFAULT 0 NOT NULL, 
	updated_at TEXT, 
	amount_exact BLOB, 
	tax_exact BLOB, 
	weight_exact BLOB, 
	PRIMARY KEY (who, shard, window_start, window_end)
);
INSERT INTO "sums" VALUES('ada',0,'2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',20,0,9.4e+19,-867.92,114.00000000000001,0,'2027-01-09T21:44:36.932Z','94000000000000000000','-867.92','114.0000000000000073274719625260331667959690093994140625');
INSERT INTO "sums" VALUES('ada',1,'2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',20,0,1.0e+20,-808.34,120.0,0,'2027-01-09T21:44:36.932Z','100000000000000000000','-808.34','120.00000000000000699440505513848620466887950897216796875');
INSERT INTO "sums" VALUES('bob',0,'2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',21,1,1350,-547.08,156.0,0,'2027-01-09T21:44:36.932Z',1350,'-547.08','156.00000000000000854871728961370536126196384429931640625');
INSERT INTO "sums" VALUES('bob',1,'2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',19,-1,963,-754.99,115.3,0,'2027-01-09T21:45:06.016Z',963,'-754.99','115.3000000000000041799896877137143746949732303619384765625');
INSERT INTO "sums" VALUES('ç"\',0,'2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',20,0,9.8e+19,-828.2,118.0,0,'2027-01-09T21:44:36.932Z','98000000000000000000','-828.20','118.000000000000006050715484207103145308792591094970703125');
INSERT INTO "sums" VALUES('ç"\',1,'2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',20,0,1.04e+20,-767.6,124.00000000000001,0,'2027-01-09T21:44:36.932Z','104000000000000000000','-767.60','124.00000000000000799360577730112709105014801025390625');
INSERT INTO "sums" VALUES('bob',0,'2026-09-11T14:15:00.000Z','2026-09-11T14:16:00.000Z',1,1,336,246.46,34.6,0,'2027-01-09T21:44:59.998Z',336,'246.46','34.60000000000000142108547152020037174224853515625');
CREATE TABLE sums_all_keys (
	window_start TEXT NOT NULL, 
	window_end TEXT NOT NULL, 
	count BIGINT NOT NULL, 
	late BIGINT NOT NULL, 
	amount BLOB, 
	tax BLOB, 
	weight BLOB, 
	partial BOOLEAN DEFAULT 0 NOT NULL, 
	updated_at TEXT, 
	amount_exact BLOB, 
	tax_exact BLOB, 
	weight_exact BLOB, 
	PRIMARY KEY (window_start, window_end)
);
INSERT INTO "sums_all_keys" VALUES('2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',120,0,3.96e+20,-4574.13,747.30000000000007,0,'2027-01-09T21:45:06.016Z','396000000000000002313','-4574.13','747.3000000000000410949052565001693437807261943817138671875');
INSERT INTO "sums_all_keys" VALUES('2026-09-11T14:15:00.000Z','2026-09-11T14:16:00.000Z',1,1,336,246.46,34.6,0,'2027-01-09T21:44:59.998Z',336,'246.46','34.60000000000000142108547152020037174224853515625');
CREATE TABLE sums_corrections (
	partition INTEGER NOT NULL, 
	kafka_offset BIGINT NOT NULL, 
	who TEXT NOT NULL, 
	shard BIGINT NOT NULL, 
	window_start TEXT NOT NULL, 
	window_end TEXT NOT NULL, 
	count BIGINT NOT NULL, 
	late_by_ms BIGINT NOT NULL, 
	amount BLOB, 
	tax BLOB, 
	weight BLOB, 
	partial BOOLEAN DEFAULT 0 NOT NULL, 
	adjustment TEXT, 
	reason TEXT, 
	updated_at TEXT, 
	amount_exact BLOB, 
	tax_exact BLOB, 
	weight_exact BLOB, 
	PRIMARY KEY (partition, kafka_offset)
);
INSERT INTO "sums_corrections" VALUES(0,1,'bob',0,'2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',1,13501,330,240.4,34.0,0,NULL,NULL,'2027-01-09T21:44:36.932Z',330,'240.40','34');
INSERT INTO "sums_corrections" VALUES(0,4,'bob',0,'2026-09-11T14:15:00.000Z','2026-09-11T14:16:00.000Z',1,0,336,246.46,34.6,0,'recount-1','a backfill','2027-01-09T21:44:59.998Z',336,'246.46','34.60000000000000142108547152020037174224853515625');
INSERT INTO "sums_corrections" VALUES(0,8,'bob',1,'2026-09-21T14:15:00.000Z','2026-09-21T14:16:00.000Z',-1,0,3,93.07,-0.70000000000000007,0,'void-2','tests','2027-01-09T21:45:06.016Z',3,'93.07','-0.70000000000000006661338147750939242541790008544921875');
INSERT INTO "sums_corrections" VALUES(0,9,'bob',0,'2026-09-21T14:16:00.000Z','2026-09-21T14:17:00.000Z',-1,0,-150,-60.6,-16.0,0,'void-2','tests','2027-01-09T21:45:06.016Z',-150,'-60.60','-16');
CREATE INDEX _windows_1759e31bf381 ON sums (window_start);
CREATE INDEX _corrections_1759e31bf381 ON sums_corrections (who, shard, window_start);
CREATE INDEX _changes_e517114a0fa9 ON "sums" ("updated_at");
CREATE INDEX _changes_890c9ab30357 ON "sums_all_keys" ("updated_at");
CREATE INDEX _changes_eea7738e0f0d ON "sums_corrections" ("updated_at");
CREATE INDEX _windows_251c09678bd6 ON measures (window_start);
CREATE INDEX _corrections_251c09678bd6 ON measures_corrections (who, window_start);
CREATE INDEX _changes_8a70d289c462 ON "measures" ("updated_at");
CREATE INDEX _changes_f1e78fbb6a3e ON "measures_all_keys" ("updated_at");
CREATE INDEX _changes_55f80eddd9eb ON "measures_corrections" ("updated_at");
CREATE INDEX _keys_a8953c9ded5c ON "measures_running" ("who", "window_start");
CREATE INDEX _changes_7b6aa77008c2 ON "measures_running" ("updated_at");
COMMIT;
