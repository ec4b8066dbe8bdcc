"""The former place of :mod:`surecount.ops.clusters`."""

from surecount.ops.clusters import find_cluster as find_cluster
from surecount.ops.clusters import flink_url as flink_url
