"""Functions that PyFlink calls. They give batches and keyed state to :mod:`surecount.engine`, which has the logic.

Import them as ``surecount.udfs.MODULE``: the name ``udfs`` may be a user's (:mod:`surecount._util.shared_names`).
"""

from surecount._util.shared_names import give_way

give_way(__name__)
