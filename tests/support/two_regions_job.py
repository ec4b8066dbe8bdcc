"""A user's job: ``flink run -py two_regions_job.py PIPELINE``.

Besides the pipeline, it has a Python operator in the same slot. Flink could restart each alone.
"""

import sys
import time
from pathlib import Path

from pyflink.common import SimpleStringSchema, Types, WatermarkStrategy
from pyflink.datastream import KeyedProcessFunction, StreamExecutionEnvironment
from pyflink.datastream.connectors.kafka import KafkaSource
from pyflink.datastream.state import ListStateDescriptor

from surecount import datastream
from surecount.model import config


class LargeList(KeyedProcessFunction):
    """Reads more state at once than direct memory holds. A record names the file that gets the time of that."""

    def open(self, context):
        self.state = context.get_list_state(ListStateDescriptor("list", Types.PRIMITIVE_ARRAY(Types.BYTE())))

    def process_element(self, value, _context):
        from pyflink.fn_execution.state_impl import RemoteKeyedStateBackend

        if not (done := Path(value)).exists():
            for _ in range(20):
                self.state.add(bytes(8 << 20))
                RemoteKeyedStateBackend.commit_internal_state(self.state.get_internal_state())
            done.write_text(str(time.time()))
            yield len([*self.state.get()])


file = Path(sys.argv[1])
pipeline = config.load(file)
environment = StreamExecutionEnvironment.get_execution_environment()
environment.set_parallelism(1).enable_checkpointing(1_000)
datastream.write(datastream.aggregate(datastream.read(environment, file)))

source = KafkaSource.builder().set_bootstrap_servers(pipeline.kafka.bootstrap_servers)
source.set_topics(f"{pipeline.name}.other").set_value_only_deserializer(SimpleStringSchema())
other = environment.from_source(source.build(), WatermarkStrategy.no_watermarks(), "other")
other.key_by(lambda _: 0, Types.INT()).process(LargeList(), Types.INT()).name("large_list").print()
environment.execute("two_regions")
