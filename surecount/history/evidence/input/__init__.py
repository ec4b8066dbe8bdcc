"""Input: the records that were read are all that Kafka ever had for a period.

Begin with :mod:`.witnesses`, which every command asks. :mod:`.rereading` adds what a recount or a rebuild cannot read
again. The :mod:`.gaps` come from these modules:

- :mod:`.memories`: what the run ledger, the journal and the view remember. :mod:`.remembered` holds that against Kafka.
- :mod:`.landmarks`: the last records that the audit has read. They tell when offsets were written again.
- :mod:`.overwritten`: without a landmark, timestamps may tell that.
- :mod:`.trimmed`: the event times that a partition may have lost with its beginning.
- :mod:`.cut_start`: what Kafka had deleted before the first run.
- :mod:`.compaction`: whether a raw topic is compacted, or was.

:mod:`.lost_books` tells a lost ledger or journal from one that never had an entry. :mod:`.of_period` asks for `close`.
"""
