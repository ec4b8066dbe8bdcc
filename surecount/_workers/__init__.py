"""What the functions in ``udfs`` do to their Python worker: patches of PyFlink and Beam, limits and reports."""
