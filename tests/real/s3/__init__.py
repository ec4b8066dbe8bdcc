"""Snapshots and the run ledger on S3."""
