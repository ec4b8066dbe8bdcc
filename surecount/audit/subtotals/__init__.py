"""What the audit has counted of a job's input, and the store that keeps it (docs/internals/subtotals.md).

- :mod:`.count` turns records into a :class:`~.subtotal.Subtotal`. Every comparison with outputs begins with one.
- :mod:`.collector` adds subtotals up to files, in the :mod:`.file_format`. The :mod:`.manifest` lists them,
  and sums up those of old :mod:`.volumes`.
- :mod:`.store` divides ranges of offsets into such files and what is left to count, by :mod:`.choice`.
- :mod:`.days` groups files. :mod:`.day_files` has the merged totals of days, and their ids after :mod:`.id_screen`.
- :mod:`.sorted_ids` has the ids of large days again, in the order of their parts.
- :mod:`.id_search` finds earlier records by their ids, and :mod:`.found_files` has what tasks have found that way.
- :mod:`.hints` and :mod:`.needless` tell other commands what to read.
- :mod:`.upkeep` merges small files, and removes old ones. :mod:`.entries` remembers proofs of the journal.

A file is a function of offsets and rules. So any process may write one, and any may be lost.
"""
