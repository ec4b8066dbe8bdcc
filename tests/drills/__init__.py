"""Alert drills: make each alert fire by its cause on a real stack, and see whether it arrives in time.

:mod:`tests.drills.catalog` has the table of drills, :mod:`benchmarks.drills.run` plays them.
"""
