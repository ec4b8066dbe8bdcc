"""Read a published topic with Flink SQL's stock source, as the guide declares it. Prints each change as JSON.

The arguments are the connector's jar, and the statement that creates the table ``totals``.
"""

import json
import sys
from pathlib import Path

from pyflink.table import EnvironmentSettings, TableEnvironment

jar, statement = sys.argv[1:]
tables = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
for name, value in {
    "pipeline.jars": Path(jar).as_uri(),
    "parallelism.default": "1",
    "table.local-time-zone": "UTC",
    "execution.checkpointing.interval": "1 s",
    **dict.fromkeys(("rest.bind-address", "rest.address", "taskmanager.host", "taskmanager.bind-host"), "127.0.0.1"),
    **dict.fromkeys(("jobmanager.rpc.address", "jobmanager.bind-host"), "127.0.0.1"),
}.items():
    tables.get_config().set(name, value)
tables.execute_sql(statement)
columns = "customer, CAST(window_start AS STRING), `count`, tokens, CAST(price AS STRING), `open`"
columns += ", CAST(window_date AS STRING)"
with tables.execute_sql(f"SELECT {columns} FROM totals WHERE `count` > 0").collect() as changes:
    for row in changes:
        print(json.dumps([str(row.get_row_kind()), *row]), flush=True)
