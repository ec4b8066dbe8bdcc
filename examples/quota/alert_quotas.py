"""Call a webhook at 80 and 100 % of each customer's limit: ``python alert_quotas.py PIPELINE LIMITS URL``."""

import csv
import sys
from pathlib import Path

import requests

import surecount

PERCENTS = (80, 100)


def alerts(item, limits):
    """The alerts for the thresholds that an item crosses. A customer without a limit has none."""
    customer, before, after = item.key["customer"], item.before["sum"]["tokens"], item.after["sum"]["tokens"]
    for percent in PERCENTS if customer in limits else ():
        limit = limits[customer]
        if 100 * before < percent * limit <= 100 * after:
            # Not the item's id: after a void, another item may cross the same threshold again.
            alert_id = f"{customer}/{item.start}/{limit}/{percent}"
            yield {"id": alert_id, "customer": customer, "percent": percent, "limit": limit, "tokens": after}


def main(pipeline, table, url):
    with Path(table).open(encoding="utf-8-sig", newline="") as file:
        limits = {row["customer"]: int(row["tokens"]) for row in csv.DictReader(file)}
    for item in surecount.Client(pipeline).outbox("monthly", reader="quota"):
        for alert in alerts(item, limits):
            # If this raises, the item is not acknowledged, and the next run begins with it.
            requests.post(url, json=alert, timeout=30).raise_for_status()


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except (surecount.SurecountError, requests.RequestException) as error:
        sys.exit(f"error: {error}")
