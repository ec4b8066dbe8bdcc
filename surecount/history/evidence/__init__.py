"""What "proven" means: a period is proven if there is evidence for six things (docs/guides/periods.md).

Each has one home here, and every command asks it there. Where evidence is missing, the answer is a :mod:`.doubts`.

- :mod:`.input`: the records that were read are all that Kafka ever had for the period.
- :mod:`.rules`: one set of rules has counted it.
- :mod:`.once`: no event is in two bills, and a void event is in none. With :mod:`.unbilled`, none is between two.
- :mod:`.exact`: no row is an estimate.
- :mod:`.continuous`: what billing was told stays true.
- :mod:`.whole`: no reject of the period is open.

:mod:`.closing` asks all six for a period, and returns the :mod:`.verdict` that its statement stores.

The audit asks these modules, too. So they take plain values from the audit and the view, and import neither.
"""
