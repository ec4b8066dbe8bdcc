"""A released name of :mod:`surecount.cli.pipeline_file`."""

from surecount.cli.new import new as new
