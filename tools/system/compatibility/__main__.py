"""Replays the calls that succeeded with earlier releases, and fails if a result has changed.

Tests/Releases/Transcript/corrections.toml lists the accepted differences. After a change of it, HOLDFAST_REWRITE=1
updates docs/reference/compatibility.md, and changed.jsonl, which has what the listed calls give now.
Exit codes: 0 passed, 1 failed, 69 a program is not installed.
"""

import argparse
import json
import os
import re
import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import clients, commands, conditions, corrections, loads, recordings, routes, views
from .calls import JSON, Call, Failed, is_kept
from .node import Node, running
from .recordings import Recording

# By `Call.client` and name.
Results = dict[tuple[str, str], JSON | Failed]


def printed_clients(node: Node) -> dict[str, str]:
    return {language: node.output("client", language) for language in clients.LANGUAGES}


def perform(node: Node, earlier: list[Recording], is_wanted: Callable[[Call], bool]) -> Results:
    sources = {"": printed_clients(node)} | {recording.release: recording.clients for recording in earlier}
    results: Results = {}
    with clients.calls(node, sources) as calls, ThreadPoolExecutor(4) as pool:
        for generate in (commands.calls, routes.calls, conditions.calls, loads.calls, views.calls):
            calls += generate(node)
        for is_writing in (False, True):
            due = {
                (call.client, call.name): call for call in calls if call.is_writing == is_writing and is_wanted(call)
            }
            results.update(zip(due, pool.map(Call.result, due.values()), strict=True))
    return results


def record(node: Node) -> None:
    release = node.output("--version").strip()
    if not re.fullmatch(r"[\d.]+", release) or recordings.archive_of(release).exists():
        sys.exit(f"{release} is not a release, or is recorded already. Nothing was written.")
    results = perform(node, [], lambda _: True)
    successes = {name: result for (_, name), result in results.items() if not isinstance(result, Failed)}
    Recording(release, successes, printed_clients(node)).write()
    print(f"compatibility: recorded {release}, with which {len(successes)} of {len(results)} calls succeed")


def compare(recording: Recording, results: Results, entries: list[corrections.Entry]) -> list[str]:
    """Prints the counts, and returns the problems."""
    release = recording.release
    patterns = {pattern: entry.part for entry in entries if release in entry.releases for pattern in entry.calls}
    problems = [f"no longer generated: {name}" for name in recording.results if ("", name) not in results]
    counts: Counter[str] = Counter()
    changed = set()
    for (client, name), new in results.items():
        if client not in ("", release) or name not in recording.results:
            continue
        old = recording.results[name]
        if is_kept(old, new):
            counts["same"] += 1
            continue
        changed.add(name)
        part = next((part for pattern, part in patterns.items() if corrections.matches(pattern, name)), "unlisted")
        counts[part] += 1
        if part == "unlisted":
            now = new if isinstance(new, Failed) else json.dumps(new)
            problems.append(f"{name}{client and ' (with its own client)'}\n  was {json.dumps(old)}\n  now {now}")
    for pattern in patterns:
        listed = [name for name in recording.results if corrections.matches(pattern, name)]
        if not listed:
            problems.append(f"listed, but matches no call: {pattern}")
        problems += [f"listed, but has not changed: {name}" for name in listed if name not in changed]
    print(
        f"compatibility with {release}: {counts['same']} results are the same, {counts['correction']} corrected, "
        f"{counts['known-break']} known breaks, {counts['unlisted']} changed and not listed"
    )
    return [f"{release}: {problem}" for problem in problems]


def compare_listed(results: Results, entries: list[corrections.Entry], is_rewriting: bool) -> list[str]:
    """A listed call must give the result that was accepted, not just any other than before."""
    listed = {
        name + (client and f" (with the client of {client})"): {"failed": new.how} if isinstance(new, Failed) else new
        for (client, name), new in results.items()
        if any(corrections.matches(pattern, name) for entry in entries for pattern in entry.calls)
    }
    if is_rewriting:
        recordings.CHANGED.write_text(recordings.encode_results(listed), encoding="utf-8")
    accepted = recordings.decode_results(recordings.CHANGED.read_bytes())
    return [
        f"{recordings.CHANGED.name}: {name}\n"
        f"  was {json.dumps(accepted.get(name))}\n  now {json.dumps(listed.get(name))}"
        for name in sorted(listed | accepted)
        if not is_kept(accepted.get(name), listed.get(name))
    ]


def replay(node: Node) -> None:
    entries = corrections.read()
    earlier = recordings.read()
    names = {recording.release: set(recording.results) for recording in earlier}
    problems = [
        f"listed, but not recorded: {each}" for entry in entries for each in entry.releases if each not in names
    ]
    page = corrections.page(entries)
    is_rewriting = os.environ.get("HOLDFAST_REWRITE") == "1"
    if is_rewriting:
        corrections.PAGE.write_text(page, encoding="utf-8")
    if page != corrections.PAGE.read_text(encoding="utf-8"):
        problems.append(f"{corrections.PAGE.name} differs from the list; HOLDFAST_REWRITE=1 updates it")
    names[""] = {name for recording in earlier for name in recording.results}
    results = perform(node, earlier, lambda call: call.name in names[call.client])
    for recording in earlier:
        problems += compare(recording, results, entries)
    problems += compare_listed(results, entries, is_rewriting)
    if problems:
        path = corrections.LIST.relative_to(recordings.ROOT)
        advice = f"Restore the old results, or correct {path} and run this with HOLDFAST_REWRITE=1."
        sys.exit("\n".join([*problems, advice]))


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/system/compatibility/run", description=__doc__)
    parser.add_argument("--record", action="store_true", help="record the program's results, once for each release")
    parser.add_argument("program", type=Path, help="the path of holdfast or holdfast-demo")
    arguments = parser.parse_args()
    program = arguments.program.absolute()
    if missing := [name for name in (str(program), "node", "tsc") if not shutil.which(name)]:
        print(f"not installed: {', '.join(missing)}", file=sys.stderr)
        sys.exit(69)
    with (
        tempfile.TemporaryDirectory(prefix="holdfast-compatibility-") as folder,
        running(program, Path(folder)) as node,
    ):
        if arguments.record:
            record(node)
        else:
            replay(node)


if __name__ == "__main__":
    main()
