"""The command ``surecount check``."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from surecount.cli import plan
from surecount.cli.console import AsJson, out, print_json
from surecount.cluster.flink.code import check_decode
from surecount.cluster.kafka import security
from surecount.errors import SurecountError
from surecount.model import config


def check(
    pipeline: Annotated[
        Path | None, typer.Argument(metavar="PIPELINE", help="Read this pipeline file: TOML or Python.")
    ] = None,
    as_json: AsJson = False,
    schema: Annotated[bool, typer.Option(help="Print the JSON Schema of pipeline files.")] = False,
) -> None:
    """Validate a pipeline file and print its plan.

    The plan lists topics, checks, aggregates and costs. Neither Kafka nor Flink has to run.
    """
    if schema:
        print_json(config.json_schema())
        return
    if pipeline is None:
        raise SurecountError("no pipeline file given", "surecount check PIPELINE, or surecount check --schema")
    loaded = config.load(pipeline)
    check_decode(pipeline, loaded)
    content = {**plan.plan(loaded), "warnings": [*security.check(loaded), *plan.warnings(loaded)]}
    if (schema_of_file := loaded.spec().format.schema) is not None:
        from surecount.feed.encoders.fit import misfits  # slow, and few pipelines need it

        content["warnings"] += misfits(loaded.spec(), [schema_of_file], loaded.source.schema_file or "the schema")
    if as_json:
        print_json(content)
    else:
        out.print(plan.view(content))
