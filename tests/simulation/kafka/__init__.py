"""A simulated Kafka broker, and clients with the methods of confluent_kafka."""
