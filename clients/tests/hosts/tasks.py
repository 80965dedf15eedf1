"""A paid task for Celery, with its queue and results in the current folder. As a program, it sends some."""

# The framework is published without types.
# mypy: disable-error-code="import-untyped"

import os

from celery import Celery
from holdfast import Client, Refused

client = Client(os.environ["HOLDFAST_URLS"])
client.ledger("celery").balance()
for folder in ("queue", "results"):
    os.makedirs(folder, exist_ok=True)
app = Celery(broker="filesystem://localhost", backend=f"file://{os.getcwd()}/results")
# By default, Celery kills a process that takes four seconds to start.
app.conf.worker_proc_alive_timeout = 120
app.conf.broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue", "polling_interval": 0.1}


def work(estimate: int) -> str:
    with client.reserve({"celery": {"by": -estimate, "min": -1_000}}) as hold:
        hold.cost = 1
    return hold.state


task = app.task(work, name="work", throws=(Refused,))

if __name__ == "__main__":
    results = [task.delay(estimate) for estimate in (100, 100, 100, 2_000)]
    print("sent", flush=True)
    for result in results:
        outcome = result.get(timeout=120, propagate=False, interval=0.1)
        print(outcome if isinstance(outcome, str) else type(outcome).__name__)
