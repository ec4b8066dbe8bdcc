"""Cuts: offsets of inputs and outputs that describe one state of the jobs."""
