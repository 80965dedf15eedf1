"""Looks for a shorter plan that breaks the same claim.

A seed repeats the choices, but not their timing. So a plan that passes once may still be able to fail, and the result
is the shortest that was seen to fail, not the shortest there is.
"""

import dataclasses
import time
from collections.abc import Iterator

from .plan import Plan, Step
from .runner import Run, Runner
from .verdict import Breach


def _simpler(steps: list[Step]) -> Iterator[list[Step]]:
    """The boldest first. The last step, in which the claim broke, always stays."""
    first = sum(step.operation == "upgrade_holdfast" for step in steps[:-1])
    size = len(steps) - 1 - first
    while size > 0:
        for start in range(first, len(steps) - size, size):
            yield steps[:start] + steps[start + size :]
        size //= 2
    for index, step in enumerate(steps):
        variants = [dataclasses.replace(step, trouble=None)] if step.trouble else []
        variants += [dataclasses.replace(step, chore=None)] if step.chore else []
        variants += [dataclasses.replace(step, traffic=[])] if step.traffic else []
        variants += [dataclasses.replace(step, traffic=[name]) for name in step.traffic if len(step.traffic) > 1]
        for variant in variants:
            yield [*steps[:index], variant, *steps[index + 1 :]]


def shrink(runner: Runner, run: Run, failure: Breach, seconds: float) -> tuple[Run, Breach]:
    limit, tried = time.monotonic() + seconds, list[list[Step]]()
    while time.monotonic() < limit:
        steps = next((each for each in _simpler(run.plan.steps[: failure.step]) if each not in tried), None)
        if steps is None:
            break
        tried.append(steps)
        attempt = runner.run(Plan(run.plan.seed, run.plan.settings, steps))
        found = attempt.verdict.failure
        if found and found.claim == failure.claim:
            run.discard()
            run, failure = attempt, found
        else:
            attempt.discard()
    return run, failure
