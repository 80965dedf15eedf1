import datetime
import json
import pickle
import sys
import time
from typing import Any, assert_type

from bank import Client, HoldfastError, IncompleteBatch, Prepared, Receipt, Refused


def show(*values: object) -> None:
    print(json.dumps(values, separators=(",", ":")))


def incomplete(client: Client, requests: list[Prepared[Any]]) -> list[Any]:
    try:
        client.batch(requests)
    except IncompleteBatch as error:
        return error.results
    raise AssertionError("the batch has returned")


with Client(sys.argv[1]) as client:
    alice = client.account("alice")
    first, again = (alice.deposit({"cents": 500}, key="once") for _ in range(2))
    assert first == again
    show(first.replayed, again.replayed, again.reply)
    time.sleep(0.05)
    then = datetime.datetime.now(datetime.timezone(datetime.timedelta(hours=2)))
    time.sleep(0.05)

    sent = alice.transfer({"cents": 30, "to": "bob"}, wait=30)
    order = client.order("tea")
    order.place({"items": [{"sku": "tea", "quantity": 1, "cents": 3}], "expiresAfterMilliseconds": 600_000})
    paid = order.pay({"cents": 3}, wait=0)
    show(sent.unfinished is None, client.account("bob").balance(), paid.unfinished is None, paid.revision)
    show(alice.state(at=then).state["balance"], [event["type"] for event in alice.events(after=1)])

    mixed = incomplete(
        client,
        [
            alice.prepare.deposit({"cents": 500}, key="once"),
            alice.prepare.withdraw({"cents": 999}),
            alice.prepare.deposit({"cents": 1}, if_revision=1),
            alice.prepare.deposit({"cents": 1}, if_revision=3),
        ],
    )
    show(*([each.reply, each.replayed] if isinstance(each, Receipt) else type(each).__name__ for each in mixed))
    show(client.batch(client.account(id).prepare.balance() for id in ("alice", "bob", "nobody")), client.batch([]))

    many = client.batch(client.account(f"n{number}").prepare.deposit({"cents": number}) for number in range(1, 1101))
    show([each.reply for each in many if isinstance(each, Receipt)] == list(range(1, 1101)))
    client.batch(client.account("long").prepare.deposit({"cents": 1}) for _ in range(1100))
    show([event["revision"] for event in client.account("long").events()] == list(range(1, 1101)))
    sizes = (600_000, 600_000, 1 << 20)
    large = incomplete(client, [alice.prepare.transfer({"cents": 1, "to": "x" * size}) for size in sizes])
    show(*(each.status for each in large if isinstance(each, HoldfastError)))

    totals = client.account.aggregate(sum="balance", min="balance", max="balance", prefix="n")
    show(totals["count"], totals["sum"], totals["min"], totals["max"])
    groups = client.account.aggregate(sum="balance", group_by="substr(id, 1, 1)", prefix="n")["groups"]
    assert groups == [{"key": "n", "count": totals["count"], "sum": totals["sum"]}], groups
    show([each["id"] for each in client.account.entities(prefix="n", order_by="balance desc", limit=2)])
    show(*(len(list(client.account.entities(prefix="n", limit=limit))) for limit in (None, 1030, 0)))
    show([each["state"] for each in client.account.select("balance", where="id = 'bob'")])

    erased = client.account("bob").erase(key="forget")
    assert client.account("bob").erase(key="forget")["receipt"] == erased["receipt"]
    show(erased["receipt"]["revision"], client.account("bob").balance())
    assert pickle.loads(pickle.dumps(client)).account("alice").balance() == 471

    home, office = client.cart("home:@ann").prepare, client.cart("office:@ann").prepare
    client.cart("office:@ann").add({"article": "ink", "quantity": 1})
    for is_retry in (False, True):
        added, bought = client.atomic((home.add({"article": "tea", "quantity": 2}), office.check_out()), key="both")
        assert assert_type(added.reply, int) == 2
        assert assert_type(bought.reply, dict[str, int]) == {"ink": 1}
        assert added.replayed == is_retry
    try:
        client.atomic([cart.add({"article": "tea", "quantity": 1}) for cart in (home, office)])
        sys.exit("a cart has changed after its checkout")
    except Refused as refused:
        assert (refused.details["id"], refused.refusal) == ("office:@ann", {"checkedOut": {}})
    content, _ = client.atomic((home.content(), office.content()))
    assert assert_type(content, dict[str, int]) == {"tea": 2}
