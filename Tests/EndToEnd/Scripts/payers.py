"""Four callers pay until the account `stop` has money. The program prints a line for each round, and then whether
the sum is what was answered."""

import sys
from concurrent.futures import ThreadPoolExecutor

from bank import Client, Receipt

client = Client(sys.argv[1].split(","))


def pay(caller):
    cents = 0
    while not client.account("stop").balance():
        client.account(f"p{caller}").deposit({"cents": 1})
        results = client.batch(client.account(f"p{number % 10}").prepare.deposit({"cents": 1}) for number in range(30))
        assert all(isinstance(each, Receipt) for each in results), results
        cents += 31
        print("round\n", end="", flush=True)
    return cents


cents = sum(ThreadPoolExecutor(4).map(pay, range(4)))
print("missing:", cents - client.account.aggregate(sum="balance", prefix="p")["sum"])
