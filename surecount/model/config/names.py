"""Types for the names of pipelines, topics, aggregates, fields and functions."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Annotated, Any

from pydantic import GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic_core import PydanticCustomError, core_schema


@dataclass(frozen=True)
class _Name:
    """A validator: a regular expression, and the error message that says in words what is ``allowed``."""

    pattern: str
    allowed: str

    def check(self, value: str) -> str:
        """Return ``value`` if it matches."""
        # JSON can hold lone surrogates, which cannot be encoded as UTF-8.
        if re.fullmatch(self.pattern, value) is None or re.search("[\ud800-\udfff]", value):
            raise PydanticCustomError("name", "{allowed}", {"allowed": self.allowed})
        return value

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> core_schema.CoreSchema:
        return core_schema.no_info_after_validator_function(self.check, handler(source))

    def __get_pydantic_json_schema__(
        self, schema: core_schema.CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        return {**handler(schema), "pattern": f"^{self.pattern}$"}


_PART = r"[^.'\"\[\]\\`\s\x00-\x1f\x7f-\x9f]+"

PIPELINE_NAME = r"[a-z][a-z0-9_-]{0,62}"
PipelineName = Annotated[
    str, _Name(PIPELINE_NAME, "a name has up to 63 letters a-z, digits, - and _, and begins with a letter")
]
# Without dots: a dot separates the name from what follows in topics and transactional ids.
PathwayName = PipelineName
AggregateName = Annotated[
    str,
    _Name(
        r"[a-z][a-z0-9_]{0,62}", "an aggregate's name has up to 63 letters a-z, digits and _, and begins with a letter"
    ),
]
TopicName = Annotated[
    str, _Name(r"[a-zA-Z0-9._-]{1,249}", "a topic's name has up to 249 letters a-z and A-Z, digits, dots, _ and -")
]
# Quotes and brackets would change the meaning of a JSON path.
FieldPath = Annotated[
    str,
    _Name(
        rf"{_PART}(\.{_PART})*",
        "write a field's name as in the record, with dots to reach into nested objects (customer.id); quotes, square "
        "brackets, backslashes, backticks, white space and control characters are not supported here; "
        '{ path = ["the name"] } takes all but the last',
    ),
]
FieldName = Annotated[
    str, _Name(r"[^\x00-\x1f\x7f-\x9f]{1,1000}", "a name has 1 to 1,000 characters, and no control characters")
]
MODULE = r"\w[\w.-]*"
"""Wider than what an import statement takes: a pipeline file such as ``shop-eu.py`` is a module, too."""
FUNCTION = rf"{MODULE}:[A-Za-z_]\w*"
ImportPath = Annotated[str, _Name(FUNCTION, "write a function as module:function, such as 'shop:decode'")]
RelativePath = Annotated[
    str,
    _Name(
        r"(?!/)(?!(.*/)?\.\.(/|$))[^\x00-\x1f]+",
        "write a path without .., from the folder of the pipeline file or the one that contains your package",
    ),
]
