"""New tables in PostgreSQL get the rights of those that they replace, and nobody reads more meanwhile."""

from contextlib import closing
from itertools import count

import psycopg
import pytest

from surecount.answers.view.database import Database
from surecount.answers.view.fill import shapes
from surecount.answers.view.handover import RightsError
from surecount.answers.view.layout import Generation
from surecount.answers.view.store import Store
from surecount.answers.view.switch_trial import check_views
from surecount.model import config
from tests.simulation.owner import REBUILD, Owner
from tests.support.postgres import PASSWORD, needs_postgres
from tests.support.view_batches import batch_of, ends, record

pytestmark = needs_postgres

_NUMBERS = count()
_CATALOG = [
    "SELECT nspowner::regrole::text, nspacl::text FROM pg_namespace WHERE nspname = 'NAME'",
    """SELECT relname, relowner::regrole::text, ARRAY(SELECT unnest(coalesce(relacl, acldefault('r', relowner)))::text
       ORDER BY 1), relrowsecurity, relforcerowsecurity, relreplident FROM pg_class
       WHERE relnamespace = 'NAME'::regnamespace AND relkind = 'r' AND relname <> '_generation'""",
    """SELECT attrelid::regclass::text, attname, attacl::text FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
       WHERE relnamespace = 'NAME'::regnamespace AND attacl IS NOT NULL""",
    "SELECT defaclacl::text FROM pg_default_acl WHERE defaclnamespace = 'NAME'::regnamespace",
    "SELECT * FROM pg_policies WHERE schemaname = 'NAME'",
    "SELECT * FROM pg_publication_tables WHERE starts_with(pubname, 'NAME_') AND tablename <> '_generation'",
]


class Site:
    """A view whose user is no superuser. In SQL, NAME stands for the pipeline; its roles begin with that, too."""

    def __init__(self, postgres, connection):
        self.name, self._connection = f"site{next(_NUMBERS)}", connection
        self._url = postgres.url.replace("//ada@", f"//{self.name}_view@")
        self.sql(f"""CREATE ROLE NAME_view LOGIN PASSWORD '{PASSWORD}'; GRANT CREATE ON DATABASE postgres TO NAME_view;
            CREATE ROLE NAME_bob; CREATE ROLE NAME_reports""")
        self.fill(self.pipeline(1)).close()
        self.sql("GRANT USAGE ON SCHEMA NAME TO NAME_bob, NAME_reports")

    def sql(self, text):
        cursor = self._connection.execute(text.replace("NAME", self.name))
        return sorted(cursor.fetchall(), key=str) if cursor.description else None

    def pipeline(self, generation=2, **changes):
        aggregate = {"name": "per_customer", "key": ["customer"], "sum": ["amount"], "window": "1 min"} | changes
        content = {
            "name": self.name, "generation": generation, "kafka": {"bootstrap_servers": "127.0.0.1:1"},
            "source": {"topics": ["in"]}, "aggregate": [aggregate],
            "view": {"store": self._url, "password_env": "VIEW_PASSWORD"},
        }  # fmt: skip
        return config.parse(content, "a test")

    def fill(self, pipeline, *, is_spare=False):
        """Returns the store, which has a row of bob and one of another customer."""
        database, generation = Database(self.name, pipeline.view), Generation(pipeline.generation)
        store = Store(database, self.name, shapes(pipeline), is_spare=is_spare, generation=generation)
        [aggregate] = pipeline.spec().aggregates
        members = {"aggregate": aggregate.name, "sum": {field.name: 1 for field in aggregate.sums}}
        keys = [{field.name: customer for field in aggregate.key} for customer in (f"{self.name}_bob", "zeta")]
        batch = batch_of(*(record(key=key, count=pipeline.generation, **members) for key in keys))
        store.write(batch, {}, ends(batch))
        database.close()
        return store

    def check(self, pipeline):
        check_views(pipeline, shapes(pipeline), pytest.fail)

    def switch(self, pipeline):
        with closing(self.fill(pipeline)) as store:
            store.switch()

    def catalog(self):
        return [self.sql(query) for query in _CATALOG]

    def counts(self, role, table="NAME.per_customer"):
        """The counts of the rows that a role can read; None if it may not ask."""
        self.sql(f"SET ROLE NAME_{role}")
        try:
            return [number for (number,) in self.sql(f"SELECT count FROM {table}")]
        except psycopg.errors.InsufficientPrivilege:
            return None
        finally:
            self.sql("RESET ROLE")

    def let_bob_read_his_rows(self):
        self.sql("""GRANT SELECT ON NAME.per_customer TO NAME_bob;
            ALTER TABLE NAME.per_customer ENABLE ROW LEVEL SECURITY;
            CREATE POLICY own ON NAME.per_customer USING (customer = current_user)""")


@pytest.fixture
def site(postgres, monkeypatch):
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with postgres.connect() as connection:
        yield Site(postgres, connection)


@pytest.mark.parametrize("is_spare", [False, True], ids=["rebuild", "view --rebuild"])
def test_new_tables_have_all_rights_of_the_old_ones(site, is_spare):
    site.let_bob_read_his_rows()
    site.sql("""CREATE ROLE NAME_team ROLE NAME_view;
        GRANT SELECT ON ALL TABLES IN SCHEMA NAME TO NAME_reports WITH GRANT OPTION;
        ALTER DEFAULT PRIVILEGES IN SCHEMA NAME GRANT SELECT ON TABLES TO NAME_reports;
        ALTER DEFAULT PRIVILEGES FOR ROLE NAME_view GRANT SELECT ON TABLES TO NAME_bob;
        GRANT SELECT (customer, count) ON NAME.per_customer_corrections TO NAME_bob;
        ALTER TABLE NAME.per_customer_all_keys OWNER TO NAME_team, REPLICA IDENTITY FULL;
        ALTER TABLE NAME.per_customer_corrections ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE POLICY "10% known" ON NAME.per_customer_corrections AS RESTRICTIVE FOR SELECT TO NAME_bob, NAME_reports
            USING (customer IN (SELECT customer FROM NAME.per_customer WHERE customer LIKE 'a%'));
        CREATE UNIQUE INDEX mine ON NAME.per_customer (window_start, customer);
        ALTER TABLE NAME.per_customer REPLICA IDENTITY USING INDEX mine;
        CREATE PUBLICATION NAME_some FOR TABLE NAME.per_customer (customer, window_start) WHERE (customer <> 'zeta');
        ALTER PUBLICATION NAME_some OWNER TO NAME_view;
        CREATE PUBLICATION NAME_all FOR TABLES IN SCHEMA NAME""")
    before, pipeline = site.catalog(), site.pipeline()

    site.check(pipeline)
    assert site.catalog() == before
    with closing(site.fill(pipeline, is_spare=is_spare)) as store:
        store.replace_main() if is_spare else store.switch()

    assert site.catalog() == before
    assert (site.counts("bob"), site.counts("bob", "NAME.per_customer_all_keys")) == ([2], None)
    assert site.counts("reports", "(SELECT generation AS count FROM NAME._generation) one") == [2]
    assert is_spare or site.counts("bob", '"NAME~g1".per_customer') == [1]


def test_nobody_reads_tables_while_they_are_filled(site):
    site.let_bob_read_his_rows()
    site.sql("""ALTER DEFAULT PRIVILEGES FOR ROLE NAME_view GRANT SELECT ON TABLES TO PUBLIC;
        ALTER DEFAULT PRIVILEGES FOR ROLE NAME_view GRANT USAGE ON SCHEMAS TO PUBLIC;
        GRANT pg_read_all_data TO NAME_reports""")

    site.fill(site.pipeline()).close()

    seen = {role: site.counts(role, '"NAME~g2".per_customer') for role in ("view", "bob", "reports")}
    assert seen == {"view": [2, 2], "bob": None, "reports": []}


@pytest.mark.parametrize("has_row_security", [False, True])
def test_a_renamed_aggregate_shows_nobody_more(site, has_row_security):
    site.sql("""GRANT SELECT ON ALL TABLES IN SCHEMA NAME TO NAME_reports;
        ALTER DEFAULT PRIVILEGES FOR ROLE NAME_view IN SCHEMA NAME GRANT SELECT ON TABLES TO NAME_reports, NAME_bob""")
    if has_row_security:
        site.let_bob_read_his_rows()

    site.switch(site.pipeline(name="usage"))

    assert site.counts("bob", "NAME.usage") is None
    assert site.counts("reports", "NAME.usage") == ([] if has_row_security else [2, 2])


_PUBLISH = "CREATE PUBLICATION NAME_p FOR TABLE NAME.per_customer {}; ALTER PUBLICATION NAME_p OWNER TO NAME_view"
_OBSTACLES = {
    "a policy's column": ("CREATE POLICY own ON NAME.per_customer USING (customer = 'a')", {"key": ["tenant"]}),
    "a published column": (_PUBLISH.format("(customer, window_start, window_end, amount)"), {"sum": ["tokens"]}),
    "a published table": (_PUBLISH.format(""), {"name": "usage"}),
    "a published key": (_PUBLISH.format("(customer, window_start, window_end)"), {"key": ["customer", "zone"]}),
    "no primary key": (
        "CREATE PUBLICATION NAME_p FOR TABLES IN SCHEMA NAME",
        {"key": [{"field": "customer", "optional": True}]},
    ),
    "another's publication": ("CREATE PUBLICATION NAME_p FOR TABLE NAME.per_customer", {}),
    "no TRUNCATE": (_PUBLISH.format("WITH (publish = 'insert, update')"), {}),
    "another's table": ("ALTER TABLE NAME.per_customer OWNER TO NAME_reports", {}),
}


@pytest.mark.parametrize(("statements", "changes"), _OBSTACLES.values(), ids=_OBSTACLES)
def test_rights_that_cannot_be_kept_refuse_plan_and_switch_until_the_advice_is_followed(site, statements, changes):
    site.sql(statements)
    before, pipeline = site.catalog(), site.pipeline(**changes)

    with pytest.raises(RightsError) as refusal:
        site.check(pipeline)
    with closing(site.fill(pipeline)) as store:
        with pytest.raises(RightsError):
            store.switch()
        assert site.catalog() == before

        advised = refusal.value.hint.rpartition(": ")[2].partition(", and add")[0]
        site.sql(advised.replace("USER_OF_THE_VIEW", "NAME_view"))
        site.check(pipeline)
        store.switch()
    assert site.sql("SELECT generation FROM NAME._generation") == [(2,)]


def test_rows_do_not_move_to_the_name_of_a_table_with_other_rights(site):
    site.sql("GRANT SELECT ON NAME.per_customer TO NAME_bob")
    upgraded = site.pipeline(1, key=["customer", "zone"])
    with closing(Database(site.name, upgraded.view)) as database:
        Store(database, site.name, shapes(upgraded)).close()

    with pytest.raises(RightsError, match=r"per_customer_2 would be in .*per_customer, which has other rights"):
        site.check(site.pipeline(key=["customer", "zone"]))


@pytest.mark.parametrize("view", ["postgres"], indirect=True)
def test_a_rebuild_with_another_key_refuses_before_it_starts(simulate, postgres, view):
    owner = Owner(simulate, has_past=False)
    owner.edit('store = "sqlite:///shop.db"', f'store = "{view["store"]}"\npassword_env = "{view["password_env"]}"')
    owner.command("view", "--once")
    with postgres.connect() as connection:
        connection.execute("CREATE POLICY own ON shop.monthly USING (customer = current_user)")
    owner.edit('key = ["customer"]', 'key = ["env"]')

    owner.command("view", "--rebuild")  # the view has the key of the job, and not that of the file
    assert postgres.rows("SELECT policyname FROM pg_policies WHERE schemaname = 'shop'") == [("own",)]
    owner.set_generation(2)

    assert "cannot keep the policy own of shop.monthly" in owner.refusal(*REBUILD)
    assert [job.graph.name for job in owner.cluster.running] == ["shop.aggregate"]
    assert postgres.rows("SELECT nspname FROM pg_namespace WHERE starts_with(nspname, 'shop~')") == []


@pytest.mark.parametrize(
    ("create", "drop", "named"),
    [
        ("CREATE VIEW NAME_sum AS SELECT sum(amount) FROM NAME.per_customer", "DROP VIEW NAME_sum", "_sum depends on"),
        (
            "CREATE MATERIALIZED VIEW NAME_m AS TABLE NAME.per_customer",
            "DROP MATERIALIZED VIEW NAME_m",
            "_m depends on",
        ),
        (
            "CREATE TABLE NAME_notes (c text, s timestamptz, e timestamptz, "
            "FOREIGN KEY (c, s, e) REFERENCES NAME.per_customer)",
            "DROP TABLE NAME_notes",
            "_notes depends on",
        ),
        (
            "CREATE TRIGGER mine BEFORE UPDATE ON NAME.per_customer "
            "EXECUTE FUNCTION suppress_redundant_updates_trigger()",
            "DROP TRIGGER mine ON NAME.per_customer",
            "the trigger mine on per_customer",
        ),
        ("CREATE PUBLICATION NAME_p FOR ALL TABLES", "DROP PUBLICATION NAME_p", "_p in .* is for all tables"),
    ],
)
def test_the_plan_refuses_a_switch_that_would_break_what_others_have(site, create, drop, named):
    site.sql(create)
    try:
        with pytest.raises(RightsError, match=named):
            site.check(site.pipeline())
    finally:
        site.sql(drop)
    site.check(site.pipeline())


@pytest.mark.parametrize(
    ("publication", "changes", "named"),
    [
        (_PUBLISH.format(""), {"sum": ["amount", "tokens"]}, "lack the new column tokens"),
        ("CREATE PUBLICATION NAME_p FOR TABLES IN SCHEMA NAME", {"name": "usage"}, "usage, which its subscribers lack"),
    ],
)
def test_the_plan_refuses_what_subscribers_lack(site, publication, changes, named):
    site.sql(publication)
    with pytest.raises(RightsError, match=named):
        site.check(site.pipeline(**changes))


def test_a_database_that_cannot_be_asked_does_not_stop_a_rebuild(site, monkeypatch):
    monkeypatch.delenv("VIEW_PASSWORD")
    pipeline, notes = site.pipeline(), []

    check_views(pipeline, shapes(pipeline), notes.append)

    assert len(notes) == 1 and "not checked until it switches" in notes[0]
