"""Old and restricted brokers."""
