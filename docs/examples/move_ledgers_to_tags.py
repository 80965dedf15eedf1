"""Moves the balance of each ledger such as credit:acme to credit:@acme. You can safely repeat it.

List your prefixes in PREFIXES. Holds do not move.
"""

import os

from holdfast import Client

PREFIXES = ("credit:", "quota:")

with Client(os.environ["HOLDFAST_URLS"]) as client:
    for id in [each["id"] for each in client.ledger.entities() if each["id"].startswith(PREFIXES)]:
        if ":@" in id:
            continue
        old = client.ledger(id).state()
        if old.state["held"]:
            raise SystemExit(f"{id} has open holds. Settle or release them, and run this again.")
        if balance := old.state["balance"]:
            receipt = client.ledger(id).add(
                {"by": -balance, "also": [{"id": id.replace(":", ":@", 1), "by": balance}]},
                if_revision=old.revision,
                wait=60,
            )
            print(id, receipt.unfinished or "moved")
