"""Records in: send files, spool events at the edge, generate test data, and draft a pipeline file.

It may import ``audit``, ``history``, ``cluster``, ``engine``, ``model`` and ``_util``. Read send/send.py first.
"""
