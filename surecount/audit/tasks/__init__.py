"""The audit's heavy work, as a list of tasks that other processes can run.

- :mod:`.kinds` has the tasks: count a range into files, merge the files of a day, sort the ids of an hour, judge
  one part of a day's ids, and seek one part of the newest ids for the continuous audit.
- :mod:`.planner` finds out which results a reading lacks, and divides their tasks into equal shares.
  :mod:`.judging` does that for the verdicts on days.
- :mod:`.work` is what a runner gets, and what runs a share. :mod:`.pool` runs the shares in local processes, and
  ``surecount.operate.amend.audit_job`` as a bounded Flink job.

A task only writes to the store, under a name that is a digest of its inputs. So it may be killed or repeated, and no
result has to come back. Whatever is missing afterwards, the command counts itself.
"""
