"""Small helpers that know nothing of counting: the clock, waiting, temporary folders, credentials and safe text.

It imports none of the ten parts, and each may import it. Its files stand alone. Read clock.py first: all code takes
the time from there.
"""
