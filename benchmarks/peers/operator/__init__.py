"""The job of :mod:`benchmarks.peers.pyflink_windows`, with surecount's operator in place of its windows."""
