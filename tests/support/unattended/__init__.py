"""A live meter with its services on a secured stack, whose secrets rotate."""
