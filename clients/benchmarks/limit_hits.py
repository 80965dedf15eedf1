"""Hits limits in the storage with the given URI for each number of seconds on standard input, and prints how often.

If a word follows the seconds, each hit also reads the window's statistics, as a framework does for its headers.
"""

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
for seconds, *with_headers in map(str.split, sys.stdin):
    end, hits = time.monotonic() + float(seconds), 0
    while time.monotonic() < end:
        customer = str(random.randrange(CUSTOMERS))
        hits += limiter.hit(LIMIT, customer)
        if with_headers:
            limiter.get_window_stats(LIMIT, customer)
    print(hits, flush=True)
