"""The table `[view]`: databases that cannot be used are refused, and no error shows a password."""

from __future__ import annotations

import json
from typing import Any

import pytest

from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config.stored import config_of

SECRET = "hunter2hunter2"
POSTGRES = "postgresql://ada@db/shop"


def parse(view: Any) -> config.Pipeline:
    return config.parse(
        {
            "name": "shop",
            "source": {"topics": ["in"]},
            "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
            "view": view,
        },
        "shop.toml",
    )


@pytest.mark.parametrize(
    ("view", "said"),
    [
        ({"store": "shop.db"}, "view.store: is not the URL of a database"),
        ({"store": "mysql://db/shop"}, "view.store: is not the URL of a database"),
        ({"store": "postgresql://db"}, "view.store: is not the URL of a database"),
        ({"store": "postgresql://db:x/shop"}, "view.store: is not the URL of a database"),
        ({"store": "sqlite:///"}, "view.store: is not the URL of a database"),
        ({"store": "sqlite:///:memory:?x"}, "view.store: is not the URL of a database"),
        ({"store": f"postgresql://ada:{SECRET}@db/shop"}, "holds a password"),
        ({"store": f"{POSTGRES}?password={SECRET}"}, "holds a password"),
        ({"store": f"{POSTGRES}?sslpassword={SECRET}"}, "holds a password"),
        ({"store": f"postgresql://ada:12/{SECRET}@db/shop"}, "holds a password"),
        ({"store": f"postgres://ada:{SECRET}@db/shop"}, "holds a password"),
        ({"store": POSTGRES, "alternate": {"store": "postgres://ada@db/shop"}}, "must name another database"),
        ({"password": SECRET}, "pipeline files hold no secrets"),
        ({"store": POSTGRES, "password_file": SECRET}, "must be an absolute path"),
        ({"store": POSTGRES, "password_file": "/x", "password_env": "X"}, "one of them is enough"),
        ({"password_env": "X"}, "only a postgresql: store has a password"),
        ({"alternate": {}}, "must name another database"),
        ({"store": POSTGRES, "alternate": {"store": POSTGRES}}, "must name another database"),
        ({"alternate": {"store": "sqlite:///b", "password": SECRET}}, "pipeline files hold no secrets"),
        ({"keep": "1 ms"}, "outside the range"),
        (SECRET, "view"),
    ],
)
def test_what_cannot_work_is_refused(view: Any, said: str) -> None:
    with pytest.raises(SurecountError) as caught:
        parse(view)
    assert said in caught.value.message and SECRET not in caught.value.message


def test_both_schemes_of_postgresql_name_the_same_database() -> None:
    view = parse({"store": "postgres://ada@db/shop", "password_env": "X"}).view
    assert view == parse({"store": POSTGRES, "password_env": "X"}).view


def test_jobs_do_not_depend_on_the_view() -> None:
    """So a change needs no upgrade, and an earlier version can go on with the same run."""
    assert config_of(parse({"store": POSTGRES, "keep": "90 d"})) == config_of(parse({}))
    assert "view" not in json.dumps(config_of(parse({})))
