"""One process with its own Flink, and deploys under live traffic."""
