"""List, count and replay the records of a rejects topic."""
