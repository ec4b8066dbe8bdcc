"""Other projects' servers beside the stack: Apicurio Registry, PgBouncer, Prometheus and Alertmanager."""
