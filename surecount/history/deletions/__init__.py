"""What Kafka has deleted, and which windows that may concern."""
