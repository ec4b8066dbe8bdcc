"""What some rules make of a record: its events, its id, or the reason of its reject. No journal is applied here."""
