import os
import sys

from bank import Client, HoldfastError, IncompleteBatch


def client(*names, **options):
    return Client([f"{sys.argv[1]}/{name}" for name in names], **options)


spread = client("a", "b", "c", "down")
for _ in range(60):
    spread.account("alice").balance()


def send(client, *ids):
    requests = [client.account(id).prepare.deposit({"cents": 1}) for id in ids]
    try:
        results = client.batch(requests)
    except IncompleteBatch as error:
        results = error.results
    assert all(
        getattr(result, "key", request.key) == request.key for request, result in zip(requests, results, strict=True)
    )
    print(
        *(
            type(each).__name__ if isinstance(each, HoldfastError) else f"{each.reply}{'r' * each.replayed}"
            for each in results[-4:]
        )
    )


send(client("retried"), "well", "busy-1", "lost-2", "well")
send(client("stuck", timeout=0.5), "busy-Infinity", "lost-Infinity")
send(client("down", timeout=0.2), *["x"] * 1002)

forked = client("forked").account("alice")
forked.balance()
if os.fork() == 0:
    os._exit(forked.balance())
assert os.wait()[1] == forked.balance() == 0
