"""The work of a usage meter: many customers, windows, aggregates and ids."""
