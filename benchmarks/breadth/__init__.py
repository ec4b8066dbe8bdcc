"""The benchmark ``breadth``: what commands, routes and functions cost at two sizes. Read ``cases.py`` first."""
