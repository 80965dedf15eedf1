import sys

from bank import Client

for change in Client(sys.argv[1]).account.follow(types=["deposited"]):
    print(change["id"], change["revision"], len(change["position"]) > 0, flush=True)
    if change["id"] == "last":
        break
