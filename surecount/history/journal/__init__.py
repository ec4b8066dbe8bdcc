"""The journal of a pipeline: one entry for each recount, void and closed period (docs/internals/journal.md)."""
