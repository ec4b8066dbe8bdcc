"""What became of each record, and which rejects are open.

It may import ``audit``, ``history``, ``cluster``, ``engine``, ``model`` and ``_util``. Read rejects/open_items.py
first.
"""
