"""The seed of the tests that draw their input. It is fixed in CI, and new in each soak."""

import os

SEED = int(os.environ.get("SURECOUNT_SEED", "1"))
