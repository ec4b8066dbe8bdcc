"""Compare the JSON of ``surecount run`` with that of ``run --stack``."""


def comparable(output):
    """The output without the audit's time. On a stack, an input this small is one batch, so no record is late."""
    return output | {"audit": output["audit"] | {"seconds": None}}
