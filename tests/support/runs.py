"""A run as in the run ledger."""

from __future__ import annotations

from surecount.cluster.flink.run_ledger import Run, hash_of
from surecount.model import config
from surecount.model.config.stored import config_of

PIPELINE = config.parse(
    {
        "name": "shop",
        "kafka": {"bootstrap_servers": "localhost:9092", "properties": {"client.id": "secret"}},
        "source": {"topics": ["in"], "event_time": "kafka"},
        "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
    },
    "shop.toml",
)


def a_run(number: int = 1, job_id: str = "a" * 32, snapshot: str | None = None) -> Run:
    """Return a run of the pipeline's aggregate job."""
    content = config_of(PIPELINE)
    return Run(
        number=number, job_id=job_id, started_ms=number, snapshot=snapshot, parallelism=1, bounded=False,
        config=content, config_hash=hash_of(content), code_hash="c", versions={"surecount": "1"},
        transactional_id_prefix="p", offsets=(("in", 0, 5),), accepted=("drained",), topic_ids={"in": "A"},
    )  # fmt: skip
