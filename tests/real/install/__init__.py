"""The other ways to install."""
