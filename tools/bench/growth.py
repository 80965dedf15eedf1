"""What Holdfast costs as it grows, restarts, rests and moves. tools/bench-growth builds what this needs and calls it."""

import argparse
import datetime
import os
import shutil
import signal
import sqlite3
import statistics
import subprocess
import sys
import time

import load
import processes
import report
import systems

INCREMENTS = load.WORKS[0]


class Growth:
    def __init__(self, options, folder):
        self.options = options
        self.folder = folder
        self.began = time.monotonic()
        # A quick run goes to a twentieth of the size.
        self.scale = 20 if options.quick else 1
        self.seconds = 1 if options.quick else options.seconds
        self.rounds = 1 if options.quick else options.rounds

    def say(self, text):
        print(f"{time.monotonic() - self.began:6.1f} s  {text}", file=sys.stderr, flush=True)

    def started(self, name, nodes, shards=None, program=None):
        """`program`: the nodes' and their load's, in place of holdfast itself."""
        tools = argparse.Namespace(holdfast=program or self.options.holdfast)
        cluster = systems.Holdfast(systems.fresh(os.path.join(self.folder, name)), tools, nodes)
        try:
            cluster.start(shards)
        except BaseException:
            cluster.stop()
            raise
        return cluster

    def rate(self, cluster, keys, callers=256):
        """The median of the rounds: increments/s, p99."""
        samples = [cluster.run(INCREMENTS, callers, self.seconds, keys) for _ in range(self.rounds)]
        for sample in samples:
            if sample.errors:
                self.say(f"{sample.errors} errors")
        return report.median(samples, "per_second"), report.median(samples, "p99")

    def fill(self, cluster, events, keys):
        """Increments until about so many are in the journal."""
        while (missing := events - self.events(cluster)) > 0:
            cluster.run(INCREMENTS, 256, max(1, min(30, missing / 60_000)), keys)
        return self.events(cluster)

    def events(self, cluster, number=0):
        """Entries in a node's journal."""
        with sqlite3.connect(f"file:{cluster.data(number)}/journal.db?mode=ro", uri=True) as journal:
            return journal.execute("SELECT coalesce(max(position), 0) FROM journal").fetchone()[0]

    def folder_bytes(self, cluster, number=0):
        folder = cluster.data(number)
        return sum(os.path.getsize(os.path.join(folder, name)) for name in os.listdir(folder))

    # Each returns the lines of its result.

    def hot(self):
        cluster = self.started("hot", 3)
        try:
            spread, one = [], []
            for _ in range(self.rounds):
                spread.append(cluster.run(INCREMENTS, 64, self.seconds, 1_000).per_second)
                one.append(cluster.run(INCREMENTS, 64, self.seconds, 1).per_second)
            spread, one = statistics.median(spread), statistics.median(one)
        finally:
            cluster.stop()
        return [
            f"One hot counter, 64 callers, 3 nodes: {one:,.0f} increments/s; over 1,000 counters {spread:,.0f}; ratio "
            f"{one / spread:.2f} (must be 0.5)."]

    def table(self, what, rows):
        """A row per size, held against the first."""
        lines = [f"| {what} | increments/s | p99 ms | against the first |", "| --- | --- | --- | --- |"]
        for size, rate, p99 in rows:
            lines.append(
                f"| {size:,} | {rate:,.0f} | {p99:.1f} | {rate / rows[0][1]:.2f} of the rate, {p99 / rows[0][2]:.2f} of the p99 |")
        return lines + [""]

    def journal(self):
        rows = []
        cluster = self.started("journal", 1)
        try:
            for target in [10_000, 100_000, 1_000_000, 10_000_000]:
                events = self.fill(cluster, target // self.scale, 1_000)
                rows.append((events, *self.rate(cluster, 1_000)))
                self.say(f"{events:,} events: {rows[-1][1]:,.0f}/s")
        finally:
            cluster.stop()
        return self.table("events in the journal", rows)

    def counters(self):
        rows = []
        cluster = self.started("counters", 1)
        try:
            for count in [100, 1_000, 10_000, 100_000, 1_000_000]:
                count //= self.scale if count > 10_000 else 1
                # They are there before they are measured.
                cluster.run(INCREMENTS, 256, 3600, count, extra=["--once"])
                rows.append((count, *self.rate(cluster, count)))
                self.say(f"{count:,} counters: {rows[-1][1]:,.0f}/s")
        finally:
            cluster.stop()
        return self.table("counters", rows)

    def shards(self):
        rows = []
        for count in [10, 100, 1_000]:
            cluster = self.started(f"shards-{count}", 3, count)
            try:
                cluster.run(INCREMENTS, 64, 1, 1_000)
                rows.append((count, *self.rate(cluster, 1_000)))
                self.say(f"{count:,} shards: {rows[-1][1]:,.0f}/s")
            finally:
                cluster.stop()
        return self.table("shards, on 3 nodes", rows)

    def idle(self):
        count = 1_000
        cluster = self.started("idle", 3, count)
        try:
            # What is still to be settled after the start settles.
            cluster.run(INCREMENTS, 64, 1, 10_000)
            time.sleep(15)
            seconds = 5 if self.options.quick else 20

            def spent():
                of_all = cluster.processes
                return (
                    processes.cpu_seconds(of_all), sum(map(processes.sent_bytes, of_all)),
                    sum(map(processes.written_bytes, of_all)))

            before = spent()
            time.sleep(seconds)
            cpu, sent, written = [(now - then) / seconds for now, then in zip(spent(), before)]
        finally:
            cluster.stop()
        return [
            f"{count:,} shards at rest on 3 nodes: {100 * cpu:.1f} % of one core for all three nodes together, {sent:,.0f} bytes/s "
            f"between them, {written:,.0f} bytes/s to their disks."]

    def restart(self):
        cluster = self.started("restart", 1)
        try:
            events = self.fill(cluster, 5_000_000 // self.scale, 1_000)
            size = self.folder_bytes(cluster)
            cluster.processes[0].stop(signal.SIGKILL)
            cluster.processes = []
            process, ready = cluster.start_node(0)
            began = time.monotonic()
            load.output_of([self.options.holdfast, "counter", "get", "bench-1", "--connect", cluster.addresses])
            answer = ready + time.monotonic() - began
            resident = processes.resident_bytes(process)
        finally:
            cluster.stop()
        return [
            f"Restart after `kill -9` with {events:,} events ({size / 2**20:,.0f} MiB): `ready` after {ready:.2f} s, a read answered "
            f"{answer:.2f} s after the start (must be 5 s): {events / answer:,.0f} events/s. Memory then: {resident / 2**20:.0f} MiB."]

    def takeover(self):
        cluster = self.started("takeover", 1)
        try:
            # One counter: all of it in one shard.
            events = self.fill(cluster, 1_000_000 // self.scale, 1)
            cluster.nodes = 2
            cluster.ports += processes.free_ports(1)
            began = time.monotonic()
            cluster.start_node(1)
            joined = time.monotonic() - began
            while self.events(cluster, 1) < events:
                time.sleep(0.05)
            copied = time.monotonic() - began - joined
            cluster.addresses += f",127.0.0.1:{cluster.ports[1]}"
            cluster.wait()
            settled = time.monotonic() - began
        finally:
            cluster.stop()
        return [
            f"A shard of {events:,} events taken over by a new node: every entry is in its journal {copied:.1f} s after it said "
            f"`ready`, {events / copied:,.0f} events/s (must be 50,000); all shards settled {settled:.1f} s after its start."]

    def memory(self):
        count = 1_000_000 // self.scale
        cluster = self.started("memory", 1)
        try:
            process = cluster.processes[0]
            cluster.run(INCREMENTS, 64, 1, 100)
            before = processes.resident_bytes(process)
            cluster.run(INCREMENTS, 256, 3600, count, extra=["--once"])
            touched = processes.resident_bytes(process)
            # Changed again and again between two checkpoints, and so in memory: as many as are still kept there.
            active = 100_000 // self.scale
            high = touched
            for _ in range(5):
                cluster.run(INCREMENTS, 256, 1, active)
                high = max(high, processes.resident_bytes(process))
        finally:
            cluster.stop()
        return [
            f"Memory of a node: {before / 2**20:.0f} MiB with 100 counters; {touched / 2**20:.0f} MiB after {count:,} counters were touched "
            f"once each, {(touched - before) / count:,.0f} bytes a passive counter; at most {high / 2**20:.0f} MiB while {active:,} "
            f"counters are written at random."]

    def disk(self):
        cluster = self.started("disk", 1)
        try:
            cluster.run(INCREMENTS, 64, 1, 1_000)
            process = cluster.processes[0]
            lines = []
            for callers in [1, 64, 256]:
                events, size = self.events(cluster), self.folder_bytes(cluster)
                written = processes.written_bytes(process)
                cluster.run(INCREMENTS, callers, 2 if self.options.quick else 15, 1_000)
                events = self.events(cluster) - events
                grown, written = self.folder_bytes(cluster) - size, processes.written_bytes(process) - written
                lines.append((callers, events, grown / events, written / events, written / max(1, grown)))
        finally:
            cluster.stop()
        return [
            "| callers | events | bytes that the folder grew per event | bytes written to the disk per event | write amplification |",
            "| --- | --- | --- | --- | --- |",
            *[f"| {a} | {b:,} | {c:,.0f} | {d:,.0f} | {e:.1f} |" for a, b, c, d, e in lines], ""]

    def sizes(self):
        """Fixed amounts of work instead of times, so that the machine's speed hardly matters."""
        lines = ["| one node | memory, KiB | folder after a stop, KiB |", "| --- | --- | --- |"]
        for shards, counters, rounds in [(10, 0, 0), (1_000, 0, 0), (10, 20_000, 1), (10, 20_000, 3), (10, 100_000, 1)]:
            counters //= self.scale
            cluster = self.started("sizes", 1, shards)
            try:
                for _ in range(rounds):
                    cluster.run(INCREMENTS, 64, 3600, counters, extra=["--once"])
                # Without the program's code, which depends on the build.
                with open(f"/proc/{cluster.processes[0].pid}/status") as status:
                    memory = next(int(line.split()[1]) for line in status if line.startswith("RssAnon"))
                cluster.processes.pop().stop(signal.SIGTERM)
            finally:
                cluster.stop()
            lines.append(
                f"| {shards:,} shards, {counters:,} counters, {counters * rounds:,} events | {memory:,} | {self.folder_bytes(cluster) >> 10:,} |")
        return lines + [""]

    # What entities do by themselves: nodes of the examples' program.

    def send(self, cluster, kind, command, payload, callers=256, seconds=3600, keys=systems.KEYS, once=False):
        return cluster.run(INCREMENTS, callers, seconds, keys, extra=[
            "--kind", kind, "--command", command, "--payload", payload, *(["--once"] if once else [])])

    def deposits(self, cluster, callers):
        """What an increment is to a counter."""
        return self.send(cluster, "account", "deposit", '{"cents":1}', callers, self.seconds)

    def transfer(self, cluster, callers):
        """Transfers/s until the last one has arrived."""
        sample = self.send(cluster, "account", "transfer", '{"to":"{other}","cents":{number}}', callers, self.seconds)
        answered = time.monotonic()
        while load.output_of([self.options.examples, "outbox", "list", "--kind", "account", "--connect", cluster.addresses]):
            pass
        if sample.errors:
            self.say(f"{sample.errors} errors")
        # What the load generator needs to start and to end is not counted, as it is not for others.
        return sample.operations / (sample.operations / sample.per_second + time.monotonic() - answered)

    def transfers(self):
        ours, theirs, copied, increments, ways, waits = [], [], [], [], [], []
        for _ in range(self.rounds):
            for nodes, rates in [(1, ours), (3, copied)]:
                cluster = self.started(f"transfers-{nodes}", nodes, program=self.options.examples)
                try:
                    self.send(cluster, "account", "deposit", '{"cents":1000000000}', once=True)
                    self.transfer(cluster, 256)
                    rates.append(self.transfer(cluster, 256))
                    if nodes == 3:
                        increments.append(self.deposits(cluster, 256).per_second)
                        waits.append(self.deposits(cluster, 64).p50)
                        ways.append(self.way(cluster))
                finally:
                    cluster.stop()
                self.say(f"{nodes} node{'s' if nodes > 1 else ''}: {rates[-1]:,.0f} transfers/s")
            postgres = systems.Postgres(systems.fresh(os.path.join(self.folder, "postgres")), self.options)
            try:
                postgres.start()
                postgres.run_scripts({"transfer": 100}, 256, 1)
                theirs.append(postgres.run_scripts({"transfer": 100}, 256, self.seconds).per_second)
            finally:
                postgres.stop()
            self.say(f"PostgreSQL: {theirs[-1]:,.0f} transfers/s")
        ours, theirs, copied, increments, ways, waits = map(statistics.median, (ours, theirs, copied, increments, ways, waits))
        return [
            "| work | figure | against | figure | ratio | must be |", "| --- | --- | --- | --- | --- | --- |",
            f"| transfers between 1,000 accounts, 1 node, 256 callers | {ours:,.0f}/s | {systems.Postgres.version_of(self.options.postgres_bin)}, one "
            f"transaction of two rows and two events | {theirs:,.0f}/s | {ours / theirs:.2f} | 3 or more |",
            f"| transfers, 3 nodes, 256 callers | {copied:,.0f}/s | deposits of the same cluster | {increments:,.0f}/s | {copied / increments:.2f} | 0.25 or more |",
            f"| from the sender's decision to the receiver's, 3 nodes, 64 callers, p50 | {ways:.2f} ms | a deposit's p50 | {waits:.2f} ms | "
            f"{ways / waits:.2f} | 1.5 or less |", ""]

    def way(self, cluster):
        """How long after a transfer's decision the receiver's was made, by the journal's milliseconds: the median, in between them by their counts."""
        with sqlite3.connect(f"file:{cluster.data(0)}/journal.db?mode=ro", uri=True) as journal:
            first = journal.execute("SELECT max(position) FROM journal").fetchone()[0]
        self.transfer(cluster, 64)
        with sqlite3.connect(f"file:{cluster.data(0)}/journal.db?mode=ro", uri=True) as journal:
            return statistics.median_grouped([row[0] for row in journal.execute(WAYS, (first,))])

    def rest(self, cluster):
        """What the nodes use of a core once what was written is in their checkpoints: the least of some measurements."""
        shares = []
        while len(shares) < 3 or (shares[-1] < 0.9 * min(shares[:-1]) and len(shares) < 20):
            cpu, began = processes.cpu_seconds(cluster.processes), time.monotonic()
            time.sleep(2 if self.options.quick else 12)
            shares.append(100 * (processes.cpu_seconds(cluster.processes) - cpu) / (time.monotonic() - began))
        return min(shares)

    def timers(self):
        """What a million that wait cost those who have none."""
        count = 1_000_000 // self.scale
        rates, idle = {}, {}
        # Both have the orders; in one of them they have all expired.
        for name, milliseconds in [("without", 1), ("with", 86_400_000)]:
            cluster = self.started(f"timers-{name}", 3, 128, self.options.examples)
            try:
                self.place(cluster, milliseconds, 256, count)
                while name == "without" and load.output_of([self.options.examples, "outbox", "list", "--kind", "order", "--connect", cluster.addresses]):
                    pass
                self.deposits(cluster, 256)
                idle[name] = self.rest(cluster)
                rates[name] = statistics.median(self.deposits(cluster, 256).per_second for _ in range(self.rounds))
                self.say(f"{name} timers: {rates[name]:,.0f} deposits/s, {idle[name]:.1f} % of a core at rest")
            finally:
                cluster.stop()
        return [
            f"Three nodes and 128 shards with {count:,} pending timers: {rates['with']:,.0f} deposits/s, {idle['with']:.1f} % of a core at rest for all three; "
            f"with as many orders that have all expired: {rates['without']:,.0f} deposits/s, {idle['without']:.1f} %. "
            f"Ratio {rates['with'] / rates['without']:.2f} (must be 0.95)."]

    def place(self, cluster, milliseconds, callers, count):
        payload = '{"items":[{"sku":"tea","quantity":1,"cents":1}],"expiresAfterMilliseconds":%d}' % milliseconds
        return self.send(cluster, "order", "place", payload, callers, keys=count, once=True)

    def lateness(self):
        """How many timers a second came due, and how long after that their commands were decided."""
        patience = 3_000
        cluster = self.started("lateness", 3, program=self.options.examples)
        try:
            # So many callers set more than five thousand a second.
            self.place(cluster, patience, 72, 100_000 // self.scale)
            time.sleep(patience / 1_000 + 1)
            with sqlite3.connect(f"file:{cluster.data(0)}/journal.db?mode=ro", uri=True) as journal:
                rows = sorted(journal.execute(LATENESS, (patience,)))
        finally:
            cluster.stop()
        span = max(row[1] for row in rows) - min(row[1] for row in rows)
        return [
            f"Three nodes; {1_000 * len(rows) / span:,.0f} timers come due a second, while as many are set: {rows[len(rows) // 2][0]} ms late in the median, "
            f"p99 {rows[len(rows) * 99 // 100][0]} ms (must be 200 at 5,000 a second)."]

    def versions(self):
        """What it takes until a kind's next version has rebuilt all states, and what that costs those who send commands; the gate; an erasure."""
        count, times = 100_000 // self.scale, 10
        cluster = self.started("versions", 1, program=self.options.bank_before)
        try:
            for _ in range(times):
                self.send(cluster, "account", "deposit", '{"cents":1}', keys=count, once=True)
            cluster.processes[0].stop()
            cluster.processes = []
            cluster.tools.holdfast = self.options.bank
            size = self.folder_bytes(cluster)
            began = time.monotonic()
            # It ends with 1, as a version was raised.
            subprocess.run([self.options.bank, "check", "--data", cluster.data(0)], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
            gate = time.monotonic() - began
            cluster.start_node(0)
            began = time.monotonic()
            beside = []
            while self.states_of_other_code(cluster):
                beside.append(self.send(cluster, "account", "deposit", '{"cents":1}', seconds=1).per_second)
            renewed = time.monotonic() - began
            after = [self.send(cluster, "account", "deposit", '{"cents":1}', seconds=1).per_second for _ in beside]
            events = 0
            while events < 10_000 // self.scale:
                events += self.send(cluster, "account", "deposit", '{"cents":1}', seconds=1, keys=1).operations
            began = time.monotonic()
            load.output_of([self.options.bank, "entity", "erase", "account", "bench-0", "--yes", "--wait", "--connect", cluster.addresses])
            erased = time.monotonic() - began
        finally:
            cluster.stop()
        beside, after = statistics.mean(beside), statistics.mean(after)
        return [
            f"One node with {count:,} accounts of {times} events each is started with the next version of their code: all states are rebuilt after {renewed:.1f} s, "
            f"{count * times / renewed:,.0f} events/s (must be 100,000), beside {beside:,.0f} deposits/s; afterwards {after:,.0f}/s: {100 - 100 * beside / after:.0f} % "
            "were lost (must be 20 or less).", "",
            f"`check` reads the folder before with {size / gate / 1e6:,.0f} MB/s (must be 100). An account of {events:,} events is gone from the disk "
            f"{erased:.2f} s after its erasure was asked for (must be 1 with 10,000)."]

    def states_of_other_code(self, cluster):
        with sqlite3.connect(f"file:{cluster.data(0)}/journal.db?mode=ro", uri=True) as journal:
            return journal.execute("SELECT count(*) FROM entities WHERE version = 1").fetchone()[0]


# What was sent, and the deposit that its message made: no two have the same cents.
WAYS = """
    WITH found AS (
      SELECT json_extract(events, '$[0].sent.cents') AS sent, json_extract(events, '$[0].deposited.cents') AS deposited, recorded_at
      FROM journal WHERE position > ? AND type = 2 AND typeof(events) = 'text')
    SELECT there.recorded_at - here.recorded_at FROM found AS here JOIN found AS there ON there.deposited = here.sent"""

# How late each order expired, and when.
LATENESS = """
    WITH found AS (
      SELECT entity, recorded_at, json_extract(events, '$[0].placed') IS NOT NULL AS placed
      FROM journal WHERE type = 2 AND typeof(events) = 'text' AND (events LIKE '[{"placed"%' OR events LIKE '[{"expired"%'))
    SELECT gone.recorded_at - here.recorded_at - ?, gone.recorded_at FROM found AS here JOIN found AS gone USING (entity) WHERE here.placed AND NOT gone.placed"""

ALL = ["hot", "journal", "counters", "shards", "idle", "restart", "takeover", "memory", "disk", "sizes", "transfers", "timers", "lateness", "versions"]


def main():
    parser = argparse.ArgumentParser(prog="tools/bench-growth", description=__doc__.split(".")[0] + ".")
    parser.add_argument("figures", nargs="*", help=f"which: {', '.join(ALL)} (default: all)")
    parser.add_argument("--rounds", type=int, default=3, help="how often each rate is measured; the result is the median")
    parser.add_argument("--seconds", type=int, default=3, help="how long each rate is measured")
    parser.add_argument("--quick", action="store_true", help="a twentieth of the size, to try it out; saves nothing")
    parser.add_argument("--no-save", action="store_true", help="print, and leave tools/bench/results as it is")
    parser.add_argument("--data", help="folder on the disk to be measured (default: a new one under /var/tmp)")
    # Given by tools/bench-growth.
    parser.add_argument("--holdfast", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--examples", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--bank-before", default="", help=argparse.SUPPRESS)
    parser.add_argument("--bank", default="", help=argparse.SUPPRESS)
    parser.add_argument("--postgres-bin", default="", help=argparse.SUPPRESS)
    options = parser.parse_args()
    for name in set(options.figures) - set(ALL):
        sys.exit(f"There is no figure {name}; there are {', '.join(ALL)}.")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    folder = systems.fresh(options.data or f"/var/tmp/holdfast-growth-{os.getpid()}")
    growth = Growth(options, folder)
    try:
        for name in options.figures or ALL:
            lines = getattr(growth, name)()
            growth.say("\n".join([f"{name}:", *lines]))
            if not options.quick and not options.no_save:
                heading = (
                    f"`tools/bench-growth {name}` on {datetime.date.today().isoformat()}, "
                    f"{systems.Holdfast.version_of(options.holdfast)}, {load.machine()}, {load.file_system(folder)}:")
                report.save(name, [heading, "", *lines])
            shutil.rmtree(systems.fresh(folder), ignore_errors=True)
            os.makedirs(folder, exist_ok=True)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


main()
