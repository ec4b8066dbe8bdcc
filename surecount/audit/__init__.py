"""The proof: count a pipeline's input without the jobs' code, and compare that with what the jobs wrote.

It may import ``history``, ``cluster.kafka``, ``model`` and ``_util``, but never ``engine``: a fault that both had would
balance. Read run.py first, then attempt.py. Each of its packages imports only those above it:

    records     what one input record means
    books       the report and its differences
    measures    sums, extremes and distinct values
    outputs     what the jobs have written
    scratch     rows that do not fit into memory
    dedup       which record of an event counts
    subtotals   counts that are stored for later audits
    proofs      of spools, relays, deduplication, the journal and views
    count       the count of the aggregate job, against its outputs
    tasks       the heavy work of that count, for other processes or for Flink
    follow      the continuous audit
"""
