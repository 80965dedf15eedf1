import sys

from bank import Client, HoldfastError, NotCommitted, OutcomeUnknown

front = sys.argv[1]


def account(way, **options):
    return Client(f"{front}/{way}", **options).account("a/b ü")


print(account("unsteady").deposit({"cents": 500}).reply)
try:
    account("busy", timeout=0.5).deposit({"cents": 1})
except NotCommitted as error:
    print(error.code)
for way in ("late", "mesh", "wall"):
    try:
        account(way, timeout=0.5).deposit({"cents": 20})
    except OutcomeUnknown as error:
        receipt = account("well").deposit({"cents": 20}, key=error.key)
        print(receipt.reply, receipt.revision)
try:
    account("guarded").close()
except HoldfastError as error:
    print(error.status)
try:
    account("guarded", token="secret").deposit({"cents": 5}, if_revision=1)
except HoldfastError as error:
    print(error.status)
