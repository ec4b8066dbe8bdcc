"""A simulated Flink, which builds the real jobs and runs their real functions. Begin with ``cluster.py``."""

from tests.simulation.flink.cluster import Cluster

__all__ = ["Cluster"]
