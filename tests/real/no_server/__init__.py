"""Real programs that need no broker and no cluster: Chromium, and the rules of all time zones."""
