"""The invoice as the oracle: an owner bills as the manual says, while rules change and stores are lost.

- At any time, each customer's invoices equal :mod:`.model`, unless a command has refused or a statement is unproven.
- If the truth is whole, doing what the refusals say ends in a proven close without ``--accept``.
- Without a change or a loss, no command refuses.
"""
