"""SQL views and foreign keys in SQLite follow a rebuild. What cannot follow refuses it beforehand."""

from contextlib import closing

import pytest

from surecount.answers.view.fill import shapes
from surecount.answers.view.handover import RightsError
from surecount.answers.view.layout import Generation
from surecount.answers.view.store import Store
from surecount.answers.view.switch_trial import check_views
from tests.support.examples import few_cases, full_suite_only
from tests.support.filled_view import fill, shop, window
from tests.support.plain_sql import plain_sql
from tests.support.view_batches import batch_of, ends

pytestmark = pytest.mark.parametrize("view", ["sqlite"], indirect=True)
BOTH_REBUILDS = pytest.mark.parametrize("is_spare", [False, True], ids=["rebuild", "view --rebuild"])


@pytest.fixture
def sql(view):
    fill(shop(view), shop(view).view, [window("ada", 0, 1, 7)])
    with plain_sql(view) as connection:
        yield connection


def replace_tables(database, pipeline, *outputs, is_spare):
    generation, batch = Generation(1 if is_spare else 2), batch_of(*outputs)
    with closing(Store(database, "shop", shapes(pipeline), is_spare=is_spare, generation=generation)) as store:
        store.write(batch, {}, ends(batch))
        store.replace_main() if is_spare else store.switch()


@full_suite_only
@BOTH_REBUILDS
def test_sql_views_and_foreign_keys_read_the_new_tables(view, sql, connect, is_spare):
    sql.run("""CREATE VIEW revenue AS SELECT sum(amount) FROM per_customer WHERE customer <> "nobody";
        CREATE VIEW doubled AS SELECT * FROM revenue UNION ALL SELECT * FROM revenue;
        CREATE VIEW with_my_function AS SELECT my_function(amount) FROM per_customer;
        CREATE TABLE notes (s, e, FOREIGN KEY (s, e) REFERENCES per_customer_all_keys)""")
    schema = "SELECT name, sql FROM sqlite_master ORDER BY name"
    before, pipeline = sql.rows(schema), shop(view)

    check_views(pipeline, shapes(pipeline), pytest.fail)
    assert sql.rows(schema) == before
    replace_tables(connect(), pipeline, window("ada", 0, 1, 507), is_spare=is_spare)

    assert sql.values("SELECT * FROM doubled") == [507, 507]
    assert sql.values("SELECT DISTINCT \"table\" FROM pragma_foreign_key_list('notes')") == ["per_customer_all_keys"]


OBSTACLES = {
    "a column": ("CREATE VIEW mine AS SELECT tax FROM per_customer", {"sum": ["amount"]}, "no such column: tax"),
    "a quoted column": ('CREATE VIEW mine AS SELECT "tax" FROM per_customer', {"sum": ["amount"]}, "no such column"),
    "a table": ("CREATE VIEW mine AS SELECT * FROM per_customer", {"name": "usage"}, "no such table"),
    "a trigger": ("CREATE TRIGGER mine AFTER INSERT ON Per_Customer BEGIN SELECT 1; END", {}, "the trigger mine"),
}


@few_cases(1)
@BOTH_REBUILDS
@pytest.mark.parametrize(("statement", "changes", "reason"), OBSTACLES.values(), ids=OBSTACLES)
def test_what_would_break_refuses_plan_and_switch(view, sql, connect, is_spare, statement, changes, reason):
    sql.run(statement)
    pipeline = shop(view, **changes)

    with pytest.raises(RightsError, match=reason):
        check_views(pipeline, shapes(pipeline), pytest.fail)
    with pytest.raises(RightsError, match=reason):
        replace_tables(connect(), pipeline, is_spare=is_spare)

    assert sql.values("SELECT amount FROM per_customer") == [7]


def test_the_plan_creates_no_database(view, tmp_path):
    check_views(shop(view), shapes(shop(view)), pytest.fail)
    assert not [*tmp_path.glob("shop.db*")]
