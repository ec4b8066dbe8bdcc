"""The kept snapshots that the story of stored data leaves out."""
