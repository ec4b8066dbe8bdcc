"""What became of each record, and which rejects are open.

It may import ``audit``, ``history``, ``cluster``, ``engine``, ``model`` and ``_util``. Read table/accounts.py first.
Each of its packages imports only those above it:

    records     what some rules make of a record
    table       a temporary database of records, and the SQL that gives each its account
    rejects     the states of rejects, dismissals and replays
"""
