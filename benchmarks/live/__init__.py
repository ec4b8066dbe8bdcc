"""The reference meter, with events that arrive while it runs, on one subtask or several."""
