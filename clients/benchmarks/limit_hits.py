"""Hits limits in the storage with the given URI for each number of seconds on standard input, and prints how often."""

import random
import sys
import time

import holdfast.limits  # noqa: F401 - It registers the scheme.
from limits import parse
from limits.storage import storage_from_string
from limits.strategies import FixedWindowRateLimiter

CUSTOMERS = 1000
LIMIT = parse("1000000/hour")

limiter = FixedWindowRateLimiter(storage_from_string(sys.argv[1]))
for line in sys.stdin:
    end, hits = time.monotonic() + float(line), 0
    while time.monotonic() < end:
        hits += limiter.hit(LIMIT, str(random.randrange(CUSTOMERS)))
    print(hits, flush=True)
