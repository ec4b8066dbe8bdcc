"""Run a pipeline's jobs on a Flink of their own, for ``surecount serve --with-job`` (docs/guides/one-process.md).

- ``lease``: only one such command at a time uses a pipeline's folder.
- ``own_flink``: a local stack without Kafka.
- ``schedule``: when the jobs need an attempt to run them.
- ``attempt``: resume the version that has made the newest snapshot, and deploy the file.
- ``keeper``: the loop over these. An attempt is a process of its own, which frees its memory.
"""
