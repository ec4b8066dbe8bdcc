"""The window logs and the id log of earlier releases. They write old state for tests of migrations, and are oracles."""
