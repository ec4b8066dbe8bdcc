"""What has happened to a pipeline: its runs and their rules, cuts, deletions, and the logs that hold its records."""
