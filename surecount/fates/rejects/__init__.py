"""List, count, dismiss and replay the records of a rejects topic.

``table`` reads them into a table of fates, ``event_search`` adds the other records of their events, and ``states`` has
the SQL that says which are open. ``open_items`` runs these steps, and ``replay_plan`` runs them for a replay.
"""
