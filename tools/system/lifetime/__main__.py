"""Lives through years of a cluster in a minute, and checks everything that the product says against a model."""

import argparse
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import completeness
from .living import REPERTOIRE
from .plan import Plan
from .runner import Runner
from .shrinking import shrink
from .verdict import CLAIMS


def _seeds(text: str) -> range:
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/system/lifetime/run",
        description=__doc__,
        epilog="HOLDFAST_PROGRAMS names a folder with the programs BankBefore, Bank and holdfast; else they are built.",
    )
    add = parser.add_argument
    add("seeds", nargs="*", type=_seeds, metavar="SEED|FIRST-LAST")
    add("--steps", type=int, default=8, help="the length of a life (default: %(default)s)")
    add("--jobs", type=int, default=1, help="how many lives run side by side (default: %(default)s)")
    add("--earlier", type=Path, metavar="DIR", help="the programs of an earlier release, with which some lives begin")
    add(
        "--patience",
        type=float,
        default=90,
        metavar="SECONDS",
        help="how long to wait for anything (default: %(default)s)",
    )
    add(
        "--shrink",
        type=float,
        default=600,
        metavar="SECONDS",
        help="how long to shorten a failure (default: %(default)s)",
    )
    add("--ignore", action="append", default=[], choices=CLAIMS, metavar="CLAIM", help="report this claim and go on")
    add("--replay", type=Path, metavar="FILE", help="live the plan.json of a failure again")
    add("--complete", action="store_true", help="check that each command and setting is used or excused")
    arguments = parser.parse_args()
    if not (arguments.seeds or arguments.replay or arguments.complete):
        parser.error("name seeds, or give --replay or --complete")
    return arguments


def _programs() -> Path:
    if folder := os.environ.get("HOLDFAST_PROGRAMS"):
        return Path(folder)
    root = Path(__file__).parents[3]
    for name in ("BankBefore", "Bank", "holdfast"):
        subprocess.run(["swift", "build", "-c", "release", "--product", name], cwd=root, check=True)
    return root / ".build" / "release"


def _passes(runner: Runner, plan: Plan, shrink_seconds: float) -> bool:
    run = runner.run(plan)
    for breach in run.verdict.ignored:
        print(f"Seed {plan.seed}, step {breach.step}, ignoring “{breach.claim}”: {breach.message}", flush=True)
    failure = run.verdict.failure
    if failure is None:
        print(f"Seed {plan.seed} passed in {run.seconds:.0f} s.", flush=True)
        run.discard()
        return True
    print(f"Seed {plan.seed}, step {failure.step}, failed “{failure.claim}”: {failure.message}", flush=True)
    run, failure = shrink(runner, run, failure, shrink_seconds)
    print(run.report(failure), flush=True)
    return False


def main() -> int:
    arguments = _arguments()
    if arguments.complete and (problems := completeness.problems()):
        print("\n".join(f"✘ {problem}" for problem in sorted(problems)))
        return 1
    has_earlier = arguments.earlier is not None
    plans = [Plan.choose(seed, arguments.steps, REPERTOIRE, has_earlier) for seeds in arguments.seeds for seed in seeds]
    plans += [Plan.from_json(arguments.replay.read_text())] if arguments.replay else []
    if not plans:
        return 0
    runner = Runner(_programs(), arguments.earlier, arguments.patience, arguments.ignore)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with ThreadPoolExecutor(arguments.jobs) as pool:
        try:
            passed = list(pool.map(lambda plan: _passes(runner, plan, arguments.shrink), plans))
        except KeyboardInterrupt:
            pool.shutdown(wait=False, cancel_futures=True)
            runner.interrupt()
            return 130
    failed = [plan.seed for plan, has_passed in zip(plans, passed, strict=True) if not has_passed]
    print(f"{sum(passed)} of {len(plans)} lives passed." + (f" These failed: {failed}" if failed else ""))
    return 1 if failed else 0


sys.exit(main())
