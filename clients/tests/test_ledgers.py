"""The `reserve` block of each client, and the programs in the guide to ledgers."""

import asyncio
import os
import re
import shutil
import socket
import sqlite3
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from drivers import APPLICATION, javascript
from holdfast import AsyncClient, Client, HoldfastError, IncompleteBatch, LedgerEstimate, Receipt, Refused, Undelivered
from holdfast.testing import LocalNode
from shell import UNTIL_IT_ENDS, Shell

PAGE = (Path(__file__).parents[1] / "ledgers.md").read_text()
EXAMPLES = Path(__file__).parents[1] / "examples"
ALERT = (EXAMPLES / "quota_alert.py").read_text()
MOVE = (EXAMPLES / "move_ledgers_to_tags.py").read_text()
[TYPESCRIPT] = re.findall(r"```ts\n(.*?)```", PAGE, re.DOTALL)


def estimates(name: str) -> dict[str, LedgerEstimate]:
    return {f"@{name}:credit": {"by": -100, "min": -1_000}, f"@{name}:quota": {"by": 100, "max": 150}}


def figures(client: Client, name: str) -> list[int]:
    """The balance and the held amount of the credits and of the quota."""
    replies = [client.ledger(id).balance() for id in estimates(name)]
    return [figure for reply in replies for figure in (reply["balance"], reply["held"])]


def test_a_block_charges_its_cost_once(url: str) -> None:
    with Client(url) as client:
        for cost in (37, 40):
            with client.reserve(estimates("once"), key="call") as hold:
                assert figures(client, "once")[1::2] == ([100, 100] if cost == 37 else [0, 0])
                hold.cost = cost
            assert (hold.receipt is None) == (cost == 40)
            assert figures(client, "once") == [-37, 0, 37, 0]


def test_a_block_reserves_on_all_ledgers_or_on_none(url: str) -> None:
    with Client(url) as client, client.reserve(estimates("all")) as hold:
        hold.cost = 0
        with pytest.raises(Refused) as refused, client.reserve(estimates("all")):
            pytest.fail("the block has run")
        assert (refused.value.details["id"], refused.value.refusal["reason"]) == ("@all:quota", "limit")
        assert figures(client, "all") == [0, 100, 0, 100]


@pytest.mark.parametrize("cost", [-1, 1.5, True, None, {"other": 1}])
def test_a_wrong_cost_raises_and_releases(url: str, cost: int) -> None:
    with Client(url) as client:
        with pytest.raises(ValueError), client.reserve(estimates("wrong")) as hold:
            hold.cost = cost
        assert figures(client, "wrong") == [0, 0, 0, 0]


def test_a_settlement_that_cannot_be_read_releases(url: str) -> None:
    with Client(url) as client:
        with pytest.raises(HoldfastError, match="no holds"), client.reserve(estimates("long"), key="call") as hold:
            hold.cost = 100
            hold.also.append({"kind": "counter", "id": "a", "by": 1, "hold": "h"})
        assert figures(client, "long") == [0, 0, 0, 0]


def test_a_batch_waits_for_its_further_changes(url: str) -> None:
    with Client(url) as client:
        credit = client.ledger("batch:credit").prepare
        charges = [credit.add({"by": -1, "also": [{"id": "batch:quota", "by": 1}]}) for _ in range(200)]
        lost = credit.add({"by": 0, "also": [{"id": "batch:quota", "by": 7, "hold": "unknown"}]})
        with pytest.raises(IncompleteBatch, match="“batch:quota” has refused 7") as raised:
            client.batch([*charges, lost])
        assert client.ledger("batch:quota").get() == 200
    assert [type(result) for result in raised.value.results] == [*[Receipt] * 200, Undelivered]


def test_a_batch_waits_in_typescript(url: str) -> None:
    program = f"""
        import {{ Client }} from "holdfast";
        const client = new Client("{url}");
        const charge = (change) => client.ledger("tsbatch:credit").prepare.add({{ by: -1, also: [change] }});
        const charges = Array.from({{ length: 200 }}, () => charge({{ id: "tsbatch:quota", by: 1 }}));
        const lost = charge({{ id: "tsbatch:quota", by: 7, hold: "unknown" }});
        const {{ results }} = await client.batch([...charges, lost]).catch((error) => error);
        const quota = await client.ledger("tsbatch:quota").balance();
        console.log(quota.balance, results.findIndex((result) => result.code === "undelivered"));"""
    output = subprocess.check_output(["node", "--input-type=module", "--eval", program], cwd=APPLICATION, timeout=120)
    assert output.split() == [b"200", b"200"]


def test_a_ledger_has_the_calls_of_a_counter(url: str) -> None:
    program = """
        for (const one of [client.counter("dialect:ts"), client.ledger("dialect:ts")]) {
          assert.deepEqual([await one.get(), await one.ttl()], [0, null]);
          const receipt = await one.add(5, { max: 9, expiresIn: 600 });
          assert.deepEqual([receipt.remaining, receipt.expiresIn > 300, (await one.ttl()) > 300], [4, true, true]);
          const requests = [one.prepare.increment(5, { max: 9, per: "day" }), one.prepare.get()];
          const [refused, balance] = await client.batch(requests);
          assert.deepEqual([refused.remaining, refused.retryAfterSeconds > 300, balance], [4, true, 5]);
        }"""
    javascript(program, url)
    with Client(url) as client:
        kinds: list[Any] = [client.counter("dialect"), client.ledger("dialect")]
        for one in kinds:
            assert (one.get(), one.ttl()) == (0, None)
            receipt = one.add(5, max=9, expires_in=timedelta(minutes=10))
            assert receipt.remaining == 4 and 300 < one.ttl() <= receipt.expires_in <= 600
            refused, balance = client.batch([one.prepare.increment(5, max=9, per="day"), one.prepare.get()])
            assert (refused.remaining, balance) == (4, 5) and 300 < (refused.retry_after or 0) <= 600


def test_a_cancelled_block_releases(url: str) -> None:
    async def run() -> None:
        async with (
            AsyncClient(url) as client,
            asyncio.timeout(None) as limit,
            client.reserve(estimates("gone")) as hold,
        ):
            hold.cost = 37
            limit.reschedule(0)
            await asyncio.Event().wait()

    with pytest.raises(TimeoutError):
        asyncio.run(run())
    with Client(url) as client:
        assert [event["type"] for event in client.ledger("@gone:quota").events()] == ["reserved", "released"]
        assert figures(client, "gone") == [0, 0, 0, 0]


def test_typescript_does_the_same(url: str) -> None:
    program = f"""
        import {{ Client }} from "holdfast";
        const client = new Client("{url}");
        await client.ledger("credit:@acme").add({{ by: 1000 }});
        {TYPESCRIPT}
        const estimates = {{ "@ts:credit": {{ by: -100, min: -1000 }}, "@ts:quota": {{ by: 100, max: 150 }} }};
        const end = (work) => client.reserve(estimates, work).catch((error) => error.details?.id ?? error.name);
        console.log(
          answer,
          await end(() => end(() => "ran").then((inner) => Promise.reject({{ name: inner }}))),
          await end((hold) => {{ hold.cost = NaN; }}),
          await end(async function* () {{}}),
          (await end((hold) => ((hold.cost = 37), hold))).receipt.reply.balance,
        );"""
    output = subprocess.check_output(["node", "--input-type=module", "--eval", program], cwd=APPLICATION, timeout=120)
    assert output.split() == b"the answer @ts:quota RangeError TypeError -37".split()
    with Client(url) as client:
        assert figures(client, "ts") == [-37, 0, 37, 0]
        assert client.ledger("credit:@acme").balance()["available"] == 963


@pytest.mark.holdfast(arguments=["--kinds", "counter,ledger", "--tagged-kinds", "ledger", "--shards", "2"])
def test_the_move_to_tags_can_be_repeated(holdfast_node: LocalNode) -> None:
    with Client(holdfast_node.url) as client:
        client.ledger("credit:a").add({"by": -7})
        client.ledger("quota:a:2026-12").add({"by": 5})
        client.ledger("a:other").add({"by": 1})
        for _ in range(2):
            subprocess.check_call([sys.executable, "-c", MOVE], env=os.environ | {"HOLDFAST_URLS": holdfast_node.url})
        balances = {each["id"]: client.ledger(each["id"]).balance()["balance"] for each in client.ledger.entities()}
    assert balances.pop("a:other") == 1
    assert balances == {"credit:a": 0, "credit:@a": -7, "quota:a:2026-12": 0, "quota:@a:2026-12": 5}


def test_credits_expire_after_their_last_day_unless_they_are_held(url: str) -> None:
    with Client(url) as client:
        sale, credit = client.ledger("invoice:@beta:2027-11-30:1"), client.ledger("credit:@beta")
        client.atomic((sale.prepare.add({"by": 1000}), credit.prepare.add({"by": 1000})), key="invoice-1")
        credit.reserve({"hold": "call-4", "by": -100})
        for today, expected in [("2027-11-30", (1000, 100, 900)), ("2027-12-01", (100, 100, 0))]:
            job = [sys.executable, str(EXAMPLES / "expire_credits.py"), "beta", today]
            subprocess.check_call(job, env=os.environ | {"HOLDFAST_URLS": url})
            after = credit.balance()
            assert (after["balance"], after["held"], after["available"]) == expected


def test_the_alert_comes_once(url: str) -> None:
    with Client(url) as client:
        client.ledger("quota:a").reserve({"hold": "h", "by": 4_500})
        for id, amount in [("quota:a", 3_999), ("quota:a", 1), ("quota:a", 1), ("quota:a", -4_001), ("quota:a", 4_002)]:
            client.ledger(id).add({"by": amount})
    environment = os.environ | {"HOLDFAST_URLS": url}
    with subprocess.Popen([sys.executable, "-c", ALERT], env=environment, stdout=subprocess.PIPE, text=True) as alert:
        assert alert.stdout
        lines = [alert.stdout.readline() for _ in range(2)]
        alert.kill()
    assert lines == ["quota:a has used 4000 of 5000\n", "quota:a has used 4002 of 5000\n"]


# With HOLDFAST_LONG=1 there is time for every fault. Otherwise only the first is certain, which kills the service.
RUNS = (
    [(seed, 30, ["answers", "kill", "workload"]) for seed in range(1, 11)]
    if os.environ.get("HOLDFAST_LONG") == "1"
    else [(1, 10, ["workload"])]
)


@pytest.mark.parametrize(("seed", "seconds", "faults"), RUNS)
@pytest.mark.xdist_group("services")
def test_the_service_loses_no_credit_when_it_is_killed(
    shell: Shell, seed: int, seconds: int, faults: list[str]
) -> None:
    shell.environment["CALLS"] = str(40 * seconds)
    shell.require_faults(4 if len(faults) > 1 else 1)
    for name in ("service.py", "paying.py"):
        shutil.copy(Path(__file__).with_name(name), shell.folder)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    report = shell.run(
        f"holdfast crash-test --run 'uvicorn service:app --port {port} --no-access-log & python3 paying.py call {port}'"
        " --check 'python3 paying.py check' --setting kinds=counter,ledger --setting shards=3"
        f" --faults kill,killall,answers,workload --seconds {seconds} --pace 2 --grace {UNTIL_IT_ENDS} --seed {seed}"
    )
    assert report["passed"], report
    assert all(report["faults"].get(fault) for fault in faults), report
    print(report["faults"], report["workload"]["check"]["output"])


@pytest.mark.parametrize(
    ("events", "count"),
    [
        pytest.param([("k", "a"), ("k", "b")], 0, id="one atomic settlement"),
        pytest.param([("k", "a"), ("other", "a")], 0, id="two calls"),
        pytest.param([("k", "a"), ("k", "a")], 1, id="two settlements"),
    ],
)
def test_the_guides_query_counts_keys_that_were_settled_twice(events: list[tuple[str, str]], count: int) -> None:
    [query] = re.findall(r'journal.db "(.*?)"', PAGE, re.DOTALL)
    journal = sqlite3.connect(":memory:")
    journal.execute("CREATE TABLE journal_status AS SELECT 0 AS shards_trimmed")
    journal.execute("CREATE TABLE ledger_history (cause, key, entity)")
    rows = [(f"settle:{key}", ledger) for key, ledger in events]
    journal.executemany("INSERT INTO ledger_history VALUES ('settle', ?, ?)", rows)
    assert journal.execute(query).fetchone()[0] == f"{count} settled twice"
    journal.close()
