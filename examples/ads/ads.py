"""Yahoo's streaming benchmark: count the views of each campaign's ads, in windows of 10 seconds.

surecount run ads.py events.jsonl --accept open_rejects
"""

from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

import surecount as sc

CAMPAIGNS = csv.read_csv(Path(__file__).with_name("campaigns.csv"))  # ad_id, campaign_id
if len(CAMPAIGNS["ad_id"].unique()) < len(CAMPAIGNS):
    raise ValueError("campaigns.csv lists an ad twice")


def add_campaign(events: pa.Table) -> pa.Table:
    """Look up each ad. An unknown one gets no campaign, so its view is rejected, and can be replayed."""
    rows = pc.index_in(events["ad_id"], CAMPAIGNS["ad_id"])  # a join would count a view once for each match
    return events.append_column("campaign_id", CAMPAIGNS["campaign_id"].take(rows))


pipeline = sc.Pipeline(
    name="ads",
    source=sc.Source(
        topics=["ads.events"],
        event_time={"field": "event_time"},
        lenient=True,  # the time is a number in quotes
        where=[{"field": "event_type", "equals": "view"}],
        transform=add_campaign,
        fields=["ad_id"],
        files=["campaigns.csv"],
    ),
    aggregate=[sc.Aggregate(name="views", key=["campaign_id"], window="10 s")],
)
