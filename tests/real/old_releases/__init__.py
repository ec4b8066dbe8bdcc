"""A release runs with all its services, and the present code takes over."""
