"""Numbers out: ``view`` keeps results in a database and serves them, and ``explain`` lists the records behind one.

``outbox`` tells each change of the view's totals to a reader once.

It may import every part but ``operate`` and ``cli``. Read view/answers.py first.
"""
