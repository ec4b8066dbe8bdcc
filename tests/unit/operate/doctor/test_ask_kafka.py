"""Which topics the doctor looks for on which cluster, and what it makes of errors."""

from __future__ import annotations

import pytest

from surecount.cluster.kafka.refusals import LoginError, RefusedError
from surecount.errors import SurecountError
from surecount.operate.doctor.ask_kafka import clusters, or_unknown
from surecount.operate.doctor.facts import Broken, Hidden
from tests.support.healthy_pipeline import RELAYED


def test_a_relayed_topic_is_looked_for_on_its_own_cluster_only() -> None:
    (_, own), (west, far) = clusters(RELAYED).values()
    assert (west.bootstrap_servers, far) == ("west:9092", ["raw"])
    assert {"in", "shop.pathway.west", "shop.clean", "shop.results"} <= set(own) and "raw" not in own


def test_a_refusal_makes_a_fact_unknown_an_error_makes_it_broken_and_a_bug_is_not_hidden() -> None:
    def fail(error: Exception) -> None:
        raise error

    assert or_unknown(lambda: fail(RefusedError("no right", "grant it"))) == Hidden("no right")
    assert or_unknown(lambda: fail(SurecountError("404"))) == Broken("404")
    with pytest.raises(KeyError):
        or_unknown(lambda: fail(KeyError()))


def test_a_failed_login_is_not_taken_for_a_lacking_right():
    def log_in():
        raise LoginError("wrong password", "correct it")

    assert or_unknown(log_in) == Broken("wrong password")
