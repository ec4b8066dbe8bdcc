"""Write the totals of a view's database to compacted topics, as upserts. Read ``publisher.py`` first."""
