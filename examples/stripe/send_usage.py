"""Send hourly usage to Stripe as meter events. Run it every few minutes: ``python send_usage.py meter.toml``."""

import json
import os
import sys
import time
from datetime import datetime
from pathlib import Path

import stripe

import surecount

EVENT_NAME = "tokens"
HOUR, DAY = 3_600, 86_400
DRAFT_S = 2_700  # by default an invoice is final an hour after its period, and events take a while to count
UNBILLED = Path("unbilled.jsonl")


def timestamp(item, subscription, now):
    """The time that puts an item on the invoice of its own hour, or else on the next one that is not final."""
    start = min(int(datetime.fromisoformat(item.start).timestamp()), now)
    period_start = subscription["items"].data[0].current_period_start
    if start >= period_start:
        return start if now - start < 34 * DAY else now  # Stripe drops events that are 35 days old
    has_draft = subscription.start_date < period_start and now < period_start + DRAFT_S
    return period_start - 1 if has_draft else now


def send(api, item):
    """Returns False if the customer has no subscription. Stripe would answer 200 to the event, and bill nothing."""
    customer = item.key["customer"]
    try:
        if not (subscriptions := api.subscriptions.list({"customer": customer}).data):
            return False
        at = timestamp(item, subscriptions[0], int(time.time()))
        payload = {"stripe_customer_id": customer, "value": str(item.sum["tokens"])}
        event = {"event_name": EVENT_NAME, "identifier": item.id, "timestamp": at, "payload": payload}
        api.billing.meter_events.create(event)
    except stripe.InvalidRequestError as error:
        if error.code == "resource_missing":
            return False
        if "already exists with identifier" not in str(error):  # an earlier run has sent it, and was killed
            raise
    return True


def main(pipeline, first_missing=""):
    stripe.enable_telemetry = False
    addresses = {"api": os.environ.get("STRIPE_API_BASE", "https://api.stripe.com")}
    api = stripe.StripeClient(os.environ["STRIPE_API_KEY"], base_addresses=addresses, max_network_retries=3).v1
    meters = api.billing.meters.list({"status": "active"}).auto_paging_iter()
    if not any(meter.event_name == EVENT_NAME and meter.default_aggregation.formula == "sum" for meter in meters):
        sys.exit(f"Stripe has no active meter that sums the events {EVENT_NAME!r}, and would drop them")
    unbilled = 0
    for item in surecount.Client(pipeline).outbox("hourly", reader="stripe"):
        if time.time() - datetime.fromisoformat(item.taken_at).timestamp() > 23 * HOUR:
            batch, _, number = first_missing.rpartition("-")
            if batch != item.batch:
                sys.exit(
                    f"{item.id} may have been sent a day ago, and Stripe no longer knows that id. Find the first item "
                    "that Stripe's request logs lack, and run this again with its id after the pipeline file"
                )
            if int(item.id.rpartition("-")[2]) < int(number):
                continue
        if item.sum["tokens"] and not send(api, item):
            unbilled += 1
            with UNBILLED.open("a", encoding="utf-8") as file:
                print(json.dumps(item.to_dict()), file=file)
    if unbilled:
        sys.exit(f"items of customers without a subscription: {unbilled}; they are in {UNBILLED}")


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except (surecount.SurecountError, stripe.StripeError) as error:
        sys.exit(f"error: {error}")
