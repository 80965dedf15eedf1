"""Prints a line whenever a quota reaches 80 % of its limit. See docs/guides/ledgers.md."""

import os

from holdfast import Client

THRESHOLD = 5000 * 80 // 100

for event in Client(os.environ["HOLDFAST_URLS"]).ledger.follow():
    after = event["data"]["balance"]
    if event["id"].startswith("quota:") and after - event["data"]["by"] < THRESHOLD <= after:
        print(f"{event['id']} has used {after} of 5000", flush=True)
