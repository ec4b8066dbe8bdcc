"""The small team: it has the shortest file, starts no ``serve``, leaves the topics to surecount, and reads no message.

- Each event that a producer has sent is billed once, unless a command has exited with 1 before the bill.
- An exit code excuses only what that command was to do: a file, a statement, or the adjustments of a month.
- Until a producer has made a fault, no command refuses or warns.
"""
