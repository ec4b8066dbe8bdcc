"""What ends a simulated process or the simulation. Neither is an Exception, so the product does not catch them."""


class Killed(BaseException):
    """The process has ended, as by kill -9."""


class Unsupported(BaseException):
    """The product does something that the simulation does not know."""
