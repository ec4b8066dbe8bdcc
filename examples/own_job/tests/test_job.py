"""Test the job on Flink's mini-cluster, which needs neither Kafka nor a running Flink."""

import json
import runpy
from pathlib import Path

from pyflink.common import Types
from pyflink.datastream import StreamExecutionEnvironment

job = runpy.run_path(str(Path(__file__).parents[1] / "job.py"))


def test_sites_are_counted_in_lower_case_and_a_line_without_a_size_is_rejected() -> None:
    environment = StreamExecutionEnvironment.get_execution_environment().set_parallelism(1)
    counted = job["count"](environment.from_collection(job["LINES"], Types.STRING()))

    with counted.results.union(counted.rejects).execute_and_collect() as texts:
        outputs = [json.loads(text) for text in texts]

    sums = {result["key"]["site"]: result["sum"]["bytes"] for result in outputs if "count" in result}
    assert sums == {"a.example": 520, "b.example": 100}
    assert [reject["reason"] for reject in outputs if "reason" in reject] == ["null_field"]
