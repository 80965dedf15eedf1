"""Takes away a customer's expired credits. See docs/guides/ledgers.md.

    python3 expire_credits.py acme 2027-12-01    # the customer, and today's date
"""

import os
import sys

import holdfast

customer, today = sys.argv[1:]
ledgers = holdfast.Client(os.environ["HOLDFAST_URLS"]).ledger
credit, sales = ledgers(f"credit:@{customer}"), f"invoice:@{customer}:"
# A call or a sale between these steps changes the revision, so the job starts again.
while True:
    seen = credit.state()
    keep = ledgers.aggregate(sum="balance", prefix=sales, where="id >= :first", params={"first": sales + today})["sum"]
    try:
        if (expired := seen.state["available"] - keep) > 0:
            credit.add({"by": -expired, "min": keep, "note": "expired"}, if_revision=seen.revision)
        break
    except holdfast.HoldfastError as error:
        if error.code != "revision-mismatch":
            raise
