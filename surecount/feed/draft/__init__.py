"""Draft a pipeline file from sample records, for ``surecount new --from``.

:mod:`~surecount.feed.draft.sample` reads the records into :mod:`~surecount.feed.draft.columns`,
:mod:`~surecount.feed.draft.guess` chooses among them, and :mod:`~surecount.feed.draft.text` writes the choice, with
each assumption as a comment. A guess that could move a number is a :func:`~surecount.feed.draft.wishes.question`.
"""
