"""What the stories leave out of stop, start, rescale, upgrade and repair."""
