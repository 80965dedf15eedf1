"""Checks that calls which succeeded with a release still give the same result.

`commands`, `routes`, `conditions`, `loads`, `views` and `clients` generate the calls. Tests/Releases/Transcript has
each release's results and printed clients, and the list of accepted differences. Add calls freely, but do not change
one that is recorded.

No call depends on another. Those that only read run first, and see the entities of `node.BALANCES`. Each of the others
has `@` in its name, which stands for an id of its own.
"""
