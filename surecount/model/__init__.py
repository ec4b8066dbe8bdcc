"""What to count: pipeline files, and the plain values that describe them to the jobs and to the audit.

It may import only ``_util``. Read spec.py first: it has fields, conditions, windows and measures. ``config`` loads a
pipeline file and makes a spec of it, and ``registry`` gets schemas. refusals.py has the codes of ``--accept``.
"""
