"""Write JSON records as Avro, Protobuf or JSON Schema, for ``send``, ``generate`` and ``test`` (docs/formats-tools.md).

:mod:`~surecount.encoders.types` describes a schema of any format in one way. :mod:`~surecount.encoders.encoder` finds a
pipeline's schema, and writes with it.
"""
