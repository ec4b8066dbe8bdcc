"""S3's URIs, and the environment variables with which commands reach it. Pure.

The variables are those of the AWS SDKs, so the SDK in pyarrow finds the credentials itself:
see docs/guides/deployment.md.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from urllib.parse import parse_qsl, unquote

from surecount.errors import SurecountError

PAGE = "docs/guides/deployment.md"

# Flink chooses its plugin by the scheme: s3a is Hadoop's, s3p is Presto's, and both serve s3.
_URI = re.compile(r"s3[ap]?://(.*)", re.DOTALL)
_WITH_CREDENTIALS = re.compile(r"[^/]*@|[^/]*:.*@|.*\?.*(@|%40)", re.DOTALL)
_OPTIONS = ("endpoint_override", "scheme", "region", "allow_bucket_creation", "allow_bucket_deletion")

_ENDPOINT = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
_REGION = ("AWS_REGION", "AWS_DEFAULT_REGION")
_CREDENTIALS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
# Shorter values, such as a key named "test", would also match words of a message.
_MIN_REDACTED = 8

_ENDPOINT_OF_FLINK = ("s3.endpoint", "s3a.endpoint", "fs.s3a.endpoint", "presto.s3.endpoint")
_ENTROPY = "s3.entropy.key"


def is_s3(uri: str) -> bool:
    """Whether a URI has one of S3's schemes."""
    return _URI.fullmatch(uri) is not None


def path_of(uri: str) -> str:
    """The bucket and key of an S3 URI, as ``bucket/key``.

    Raises SurecountError, without the URI, if it has credentials or an unknown option, which may be one: it would be
    printed, and stored in the run ledger.
    """
    scheme, _, path = uri.partition("://")
    if _WITH_CREDENTIALS.match(path) or options_of(uri).keys() - _OPTIONS:
        raise SurecountError(
            f"a URI that begins with {scheme}:// contains credentials or options other than {', '.join(_OPTIONS)}",
            f"write it as {scheme}://BUCKET/FOLDER, and set the environment variables in {PAGE}",
        )
    return unquote(path.partition("?")[0]).rstrip("/")


def options_of(uri: str) -> dict[str, str]:
    """The options of an S3 URI, as Arrow names them."""
    return dict(parse_qsl(uri.partition("?")[2], keep_blank_values=True))


def allows(uri: str, option: str) -> bool:
    """Whether a boolean option of an S3 URI is on."""
    return options_of(uri).get(option, "").lower() in ("true", "1")


def endpoint(environment: Mapping[str, str]) -> str | None:
    """The address of the store; None for Amazon's."""
    return _first(environment, _ENDPOINT)


def region(environment: Mapping[str, str]) -> str | None:
    """The region to sign requests for; None if no variable names it."""
    return _first(environment, _REGION)


def check_endpoint(flink_settings: Mapping[str, str], environment: Mapping[str, str]) -> None:
    """Raise SurecountError if Flink uses another store than Amazon's, and commands have no endpoint.

    They would look for a bucket of the same name at Amazon, which may be somebody else's.
    """
    own = [name for name in _ENDPOINT_OF_FLINK if flink_settings.get(name) and "amazonaws." not in flink_settings[name]]
    if own and endpoint(environment) is None:
        raise SurecountError(
            f"the Flink cluster sets {own[0]}, but AWS_ENDPOINT_URL is not set here",
            f"set AWS_ENDPOINT_URL to the address at which this machine reaches that store ({PAGE})",
        )


def without_entropy(uri: str, flink_settings: Mapping[str, str]) -> str:
    """The folder in which Flink writes the ``_metadata`` files of the snapshots in ``uri``.

    With entropy injection, Flink replaces a marker in the path by random characters for files of state, and removes it
    for ``_metadata``.
    """
    marker = flink_settings.get(_ENTROPY)
    if not marker or not is_s3(uri):
        return uri
    scheme, _, path = uri.partition("://")
    bucket, _, key = path.partition("/")
    if marker not in f"/{key}":
        return uri
    parts = f"/{key}".replace(marker, "", 1).split("/")
    return "/".join([f"{scheme}://{bucket}", *filter(None, parts)])


def redacted(text: str, environment: Mapping[str, str]) -> str:
    """Replace the endpoint and the credentials in a message by the names of their variables."""
    for name in (*_CREDENTIALS, *_ENDPOINT):
        value = environment.get(name, "").rpartition("://")[2].rstrip("/")
        if len(value) >= _MIN_REDACTED:
            # curl writes an address as "HOST port PORT".
            for spelling in (value, value.replace(":", " port ")):
                text = text.replace(spelling, f"${name}")
    return text


def is_denial(error: str) -> bool:
    """Whether Arrow's message for an error says that the store has refused the credentials."""
    return any(code in error for code in ("ACCESS_DENIED", "INVALID_ACCESS_KEY_ID", "SIGNATURE_DOES_NOT_MATCH"))


def lacks_bucket(error: str) -> bool:
    """Whether Arrow's message for an error says that the bucket does not exist."""
    return re.search(r"NO_SUCH_BUCKET|Bucket '.*' not found", error) is not None


def hint_for(error: str) -> str:
    """How to fix an error, by Arrow's message for it."""
    if is_denial(error):
        # Some stores also deny access to a bucket that does not exist.
        fix = (
            "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, their rights to list, read, write and delete, and the "
            "name of the bucket"
        )
    elif lacks_bucket(error):
        fix = "correct the name of the bucket, or create it"
    else:
        fix = "check that the store is up, and that AWS_ENDPOINT_URL and AWS_REGION name it"
    return f"{fix} ({PAGE})"


def _first(environment: Mapping[str, str], names: tuple[str, ...]) -> str | None:
    return next((environment[name] for name in names if environment.get(name)), None)
