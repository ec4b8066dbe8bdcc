"""The command ``surecount new``."""

from __future__ import annotations

import json
import shlex
import tomllib
from collections.abc import Iterable
from contextlib import suppress
from itertools import repeat
from pathlib import Path
from typing import Annotated, Any

import typer
from pydantic import ValidationError

from surecount._util import text_files
from surecount._util.garbage import rare_garbage_collection
from surecount._util.without_pandas import without_pandas
from surecount.cli import templates
from surecount.cli.console import Directory, Trimmed, err, out, table
from surecount.cli.file_options import with_reading
from surecount.cluster.local.layout import DEFAULT_DIRECTORY, Layout
from surecount.engine.decoding.samples import Sample as RawRecord
from surecount.errors import SurecountError
from surecount.feed.draft import sample as samples
from surecount.feed.draft import text
from surecount.feed.draft.guess import guess
from surecount.feed.draft.sample import Sample
from surecount.feed.draft.table import WARNING
from surecount.feed.draft.wishes import Wishes
from surecount.feed.send.reading import Reading
from surecount.model import config
from surecount.model.config import Kafka
from surecount.model.config.schemas import Registry
from surecount.model.refusals import check_codes
from surecount.operate.lifecycle.rejected import TRIED, tried


def _choice(name: str, metavar: str | None, text: str) -> Any:
    return typer.Option(name, metavar=metavar, help=text, rich_help_panel="Choices in place of guesses")


def _login(name: str, metavar: str, text: str) -> Any:
    return typer.Option(name, metavar=metavar, help=text, rich_help_panel="Avro, Protobuf and JSON Schema")


@with_reading
def new(
    name: Annotated[str, typer.Argument(help="Name the pipeline and its files.")],
    *,
    folder: Annotated[Path, typer.Option(help="Write the files to this folder.")] = Path(),
    file: Annotated[
        Path | None, typer.Option("--from", metavar="FILE|-", help="Draft the pipeline from the records of this file.")
    ] = None,
    topic: Annotated[
        str | None, typer.Option("--from-topic", metavar="TOPIC", help="Draft it from the first records of this topic.")
    ] = None,
    servers: Annotated[
        str | None,
        typer.Option("--bootstrap-servers", metavar="HOST:PORT", help="Use these brokers; default: the local stack's."),
    ] = None,
    directory: Directory = DEFAULT_DIRECTORY,
    time: Annotated[str | None, _choice("--time", "FIELD", "Take the event time from this field, or kafka.")] = None,
    time_format: Annotated[str | None, _choice("--time-format", "CODES", "Read times so, such as %d/%m/%Y.")] = None,
    zone: Annotated[str | None, _choice("--zone", "ZONE", "Align windows to this zone.")] = None,
    time_zone: Annotated[
        str | None, _choice("--time-zone", "ZONE", "Read times without an offset in this zone; default: --zone.")
    ] = None,
    key: Annotated[list[str] | None, _choice("--key", "FIELD", "Group by this field. Repeatable.")] = None,
    no_key: Annotated[bool, _choice("--no-key", None, "Make one total for each window.")] = False,
    sums: Annotated[list[str] | None, _choice("--sum", "FIELD", "Sum this field. Repeatable.")] = None,
    window: Annotated[
        list[str] | None, _choice("--window", "LENGTH", "Use windows of this length, such as '1 h'. Repeatable.")
    ] = None,
    event_id: Annotated[
        list[str] | None, _choice("--event-id", "FIELD", "Remove duplicates by this field. Repeatable.")
    ] = None,
    accept: Annotated[
        list[str] | None, _choice("--accept", "CODE", "Answer a question by the code that it names. Repeatable.")
    ] = None,
    reading: Reading,
    registry: Annotated[str | None, _login("--registry", "URL", "Read the topic's schemas from this registry.")] = None,
    username: Annotated[
        str | None, _login("--registry-username", "NAME", "Log in to the registry as this user.")
    ] = None,
    password_file: Annotated[
        Path | None, _login("--registry-password-file", "FILE", "Read the password from this file.")
    ] = None,
    password_env: Annotated[
        str | None, _login("--registry-password-env", "NAME", "Read the password from this variable.")
    ] = None,
    ca_file: Annotated[
        Path | None, _login("--registry-ca-file", "FILE", "Trust the certificates in this file.")
    ] = None,
    token_file: Annotated[
        Path | None, _login("--registry-token-file", "FILE", "Read a bearer token from this file.")
    ] = None,
    cert_file: Annotated[Path | None, _login("--registry-cert-file", "FILE", "Show this client certificate.")] = None,
    key_file: Annotated[Path | None, _login("--registry-key-file", "FILE", "Use this key of the certificate.")] = None,
) -> None:
    """Write a pipeline file: for the records of a file or topic, or an example.

    With --from or --from-topic, it guesses event time, key, sums and window, and comments on each assumption. If a
    guess could move a number, it exits with 1 and names the options that decide it. Without a sample, it writes an
    example, and a decode function for records that are not JSON.

    To log in to Kafka, first write NAME.toml with only the tables kafka and kafka.security. The draft completes it.

    For a topic of Avro, Protobuf or JSON Schema, give --registry. The schemas then decide types and optional fields.
    """
    config.check_name(name)
    keys = () if no_key else tuple(key) if key else None
    summed, ids = tuple(sums) if sums else None, tuple(event_id or ())
    wishes = Wishes(time, time_format, zone, time_zone, keys, summed, tuple(window or ()), ids, tuple(accept or ()))
    known = _registry(
        url=registry, username=username, password_file=password_file, password_env=password_env, ca_file=ca_file,
        token_file=token_file, cert_file=cert_file, key_file=key_file,
    )  # fmt: skip
    check_codes("new", accept or ())
    for is_wrong, message, hint in (
        (file and topic, "--from and --from-topic: two samples", "choose one"),
        (known and not topic, "--registry is for the records of a topic", "add --from-topic TOPIC"),
        (key and no_key, "--key and --no-key exclude each other", "choose one"),
        (not file and reading != Reading(), f"{str(reading).strip()} is for reading a file", "add --from FILE"),
        (not (file or topic) and (servers or wishes != Wishes()), "these options need a sample", "add --from FILE"),
    ):
        if is_wrong:
            raise SurecountError(message, hint)
    target = folder / f"{name}.toml"
    quoted = shlex.quote(str(target))
    if file is None and topic is None:
        written, following = templates.write(folder, name), f"surecount check {quoted}"
    else:
        kafka, connection = _connection(target, servers, directory)
        with without_pandas(), rare_garbage_collection():
            with err.status("reading the sample"):
                if topic is not None:
                    sample = samples.of_topic(kafka, topic, known)
                    following = f"surecount deploy {quoted}"
                else:
                    sample = samples.of_file(None if file == Path("-") else file, reading)
                    following = f"surecount run {quoted} {shlex.quote(str(file))}{sample.reading}"
            content = _drafted(name, kafka.bootstrap_servers, topic or f"{name}.events", sample, wishes, connection)
            del sample  # or else the next search for garbage goes through all its values
        templates.write_file(target, content)
        written = [target]
    schema = folder / "pipeline.schema.json"
    schema.write_text(json.dumps(config.json_schema(), indent=2) + "\n", encoding="utf-8")
    out.print(*(f"wrote {path}" for path in (*written, schema)), f"next: {following}", sep="\n", soft_wrap=True)


def _registry(**options: str | Path | None) -> Registry | None:
    """The table ``[source.registry]``. Its paths are absolute, since Flink's processes read them, too."""
    given = {name: str(one.absolute() if isinstance(one, Path) else one) for name, one in options.items() if one}
    if given and "url" not in given:
        raise SurecountError("a login needs the registry's address", "add --registry URL")
    try:
        return Registry(**given) if given else None
    except ValidationError as error:
        raise SurecountError(f"--registry: {error.errors()[0]['msg'].removeprefix('Value error, ')}") from None


def _connection(target: Path, servers: str | None, directory: Path) -> tuple[Kafka, str]:
    """Return the draft's cluster, and the text of ``target`` if the user has begun it with that cluster."""
    kafka = config.load_connection(target) if target.exists() else None
    if kafka is None:
        templates.refuse_existing([target])
        return Kafka(bootstrap_servers=servers or _local_servers(directory)), ""
    if servers:
        raise SurecountError(f"--bootstrap-servers: {target} names the cluster already", "leave the option out")
    return kafka, text_files.read(target)


def _local_servers(directory: Path) -> str:
    if Layout(directory).stack_file.exists():
        from surecount.cluster.local.stack import Stack  # it takes long to import

        with suppress(SurecountError):
            return Stack(directory).bootstrap_servers
    return Kafka().bootstrap_servers


def _drafted(name: str, servers: str, topic: str, sample: Sample, wishes: Wishes, connection: str) -> str:
    """Return the text of a pipeline file, after printing its fields, its assumptions, and what it would reject."""
    draft = guess(sample, wishes, topic)
    content = text.pipeline_file(name, servers, sample, draft)
    try:
        pipeline = config.parse(tomllib.loads(content), "the draft")
    except SurecountError as error:
        hint = "no file was written; choose other fields with --time, --key, --sum or --event-id"
        raise SurecountError(error.message, hint) from error
    shown = table("field", "type", numbers=("null", "values"))
    shown.add_column("used as")
    for row in text.listed(sample, draft):
        shown.add_row(*row)
    out.print(f"read {sample}\n", soft_wrap=True)
    out.print(Trimmed(shown), "")
    for note in sample.notes:
        out.print(note, style="yellow", soft_wrap=True)
    for part in (draft.source, draft.aggregate, *draft.shorter):
        for setting, remarks in part.remarks.items():
            value = f" = {part.settings[setting]}" if setting == "window" else ""
            style = "yellow" if any(remark.startswith(WARNING) for remark in remarks) else None
            out.print(f"{setting}{value}: {' '.join(remarks)}", style=style, soft_wrap=True)
    stamps: Iterable[int | None] = sample.timestamps_ms or repeat(None)
    headers: Iterable[Any] = [tuple(one.headers.items()) for one in sample.envelopes[:TRIED]] or repeat(())
    first = zip(sample.records[:TRIED], stamps, headers, strict=False)
    rejected = tried(pipeline, [RawRecord(value, ms, headers=its) for value, ms, its in first])
    if rejected.count:
        out.print(str(rejected), style="yellow", soft_wrap=True)
    # The user's table joins last, since it may have variables, which only a loaded file expands.
    return text.pipeline_file(name, servers, sample, draft, connection)
