"""The receiver of the bank's webhook."""

import json
import random
from collections import defaultdict

from harness import servers

TAKEN, FAILED_AFTERWARDS, NOBODY_THERE, GONE = 204, 500, 404, 410


class Receiver:
    def __init__(self, port: int) -> None:
        self.url = f"http://127.0.0.1:{port}/"
        # It answers with one of these.
        self.statuses = [TAKEN]
        # For each payment, by its amount, the ids under which its receipt has come from the present cluster.
        self.ids: defaultdict[int, set[str]] = defaultdict(set)
        # For each id, from any cluster, the payments that have come under it.
        self.payments: defaultdict[str, set[int]] = defaultdict(set)
        receiver = self

        class Handler(servers.Handler):
            def do_POST(self) -> None:
                cents = json.loads(self.read_body())["cents"]
                status = random.choice(receiver.statuses)
                if status in (TAKEN, FAILED_AFTERWARDS):
                    receiver.ids[cents].add(self.headers["webhook-id"])
                    receiver.payments[self.headers["webhook-id"]].add(cents)
                self.respond(status)

            def log_message(self, *_: object) -> None:
                pass

        class Server(servers.Server):
            request_queue_size = 256

            def handle_error(self, *_: object) -> None:
                """Nodes are killed in the middle of their requests."""

        Server(Handler, port=port).serve_in_background()

    def forget_ids(self) -> None:
        """After a restore, an effect may run again as one of another cluster."""
        for ids in self.ids.values():
            ids.clear()
