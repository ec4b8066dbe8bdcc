"""Print the report of a view whose database lacks records."""

from surecount.answers.view.reports import Report

print(Report("primary", "shop.db", "running", 1, 2, view="host:7", missing=3, began_late=True).to_metadata())
