"""The seed of the tests that draw their input. It is fixed, unless SURECOUNT_SEED names another."""

import os

SEED = int(os.environ.get("SURECOUNT_SEED", "1"))
