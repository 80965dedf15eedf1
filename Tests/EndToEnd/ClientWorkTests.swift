import Foundation
import HoldfastProcesses
import Testing

/// Batches, questions and connections of the printed clients. Both languages must print the same.
extension EndToEnd.Clients {
    private static let calls: [Runtime: String] = [
        .python: """
        import datetime, json, pickle, sys, time
        from bank import Client, HoldfastError, Receipt

        def show(*values: object) -> None:
            print(json.dumps(values, separators=(",", ":")))

        with Client(sys.argv[1]) as client:
            alice = client.account("alice")
            first, again = (alice.deposit({"cents": 500}, key="once") for _ in range(2))
            assert first == again
            show(first.replayed, again.replayed, again.reply)
            time.sleep(0.05)
            then = datetime.datetime.now(datetime.timezone(datetime.timedelta(hours=2)))
            time.sleep(0.05)

            sent = alice.transfer({"cents": 30, "to": "bob"}, wait=30)
            order = client.order("tea")
            order.place({"items": [{"sku": "tea", "quantity": 1, "cents": 3}], "expiresAfterMilliseconds": 600_000})
            paid = order.pay({"cents": 3}, wait=0)
            show(sent.unfinished is None, client.account("bob").balance(), paid.unfinished is None, paid.revision)
            show(alice.state(at=then).state["balance"], [event["type"] for event in alice.events(after=1)])

            mixed = client.batch([
                alice.prepare.deposit({"cents": 500}, key="once"), alice.prepare.withdraw({"cents": 999}),
                alice.prepare.deposit({"cents": 1}, if_revision=1), alice.prepare.deposit({"cents": 1}, if_revision=3),
            ])
            show(*([each.reply, each.replayed] if isinstance(each, Receipt) else type(each).__name__ for each in mixed))
            show(client.batch(client.account(id).prepare.balance() for id in ("alice", "bob", "nobody")), client.batch([]))

            many = client.batch(client.account(f"n{number}").prepare.deposit({"cents": number}) for number in range(1, 1101))
            show([each.reply for each in many if isinstance(each, Receipt)] == list(range(1, 1101)))
            client.batch(client.account("long").prepare.deposit({"cents": 1}) for _ in range(1100))
            show([event["revision"] for event in client.account("long").events()] == list(range(1, 1101)))
            large = client.batch(alice.prepare.transfer({"cents": 1, "to": "x" * size}) for size in (600_000, 600_000, 1 << 20))
            show(*(each.status for each in large if isinstance(each, HoldfastError)))

            totals = client.account.aggregate(sum="balance", min="balance", max="balance", prefix="n")
            show(totals["count"], totals["sum"], totals["min"], totals["max"])
            show([each["id"] for each in client.account.entities(prefix="n", order_by="balance desc", limit=2)])
            show(*(len(list(client.account.entities(prefix="n", limit=limit))) for limit in (None, 1030, 0)))
            show([each["state"] for each in client.account.select("balance", where="id = 'bob'")])

            erased = client.account("bob").erase(key="forget")
            assert client.account("bob").erase(key="forget")["receipt"] == erased["receipt"]
            show(erased["receipt"]["revision"], client.account("bob").balance())
            assert pickle.loads(pickle.dumps(client)).account("alice").balance() == 471
        """,
        .typescript: """
        import { Client, HoldfastError } from "./bank.js";

        declare const process: { argv: string[] };
        const show = (...values: unknown[]) => console.log(JSON.stringify(values));
        const pause = () => new Promise((resume) => setTimeout(resume, 50));
        const numbers = Array.from({ length: 1100 }, (_, index) => index + 1);
        async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
          const found: Item[] = [];
          for await (const item of items) found.push(item);
          return found;
        }

        const client = new Client(process.argv[2]!);
        const alice = client.account("alice");
        const first = await alice.deposit({ cents: 500 }, { key: "once" });
        const again = await alice.deposit({ cents: 500 }, { key: "once" });
        show(!!first.replayed, again.replayed, again.reply);
        await pause();
        const then = new Date();
        await pause();

        const sent = await alice.transfer({ cents: 30, to: "bob" }, { waitSeconds: 30 });
        const order = client.order("tea");
        await order.place({ items: [{ sku: "tea", quantity: 1, cents: 3 }], expiresAfterMilliseconds: 600_000 });
        const paid = await order.pay({ cents: 3 }, { waitSeconds: 0 });
        show(!sent.unfinished, await client.account("bob").balance(), !paid.unfinished, paid.revision);
        show((await alice.state({ at: then })).state.balance, (await all(alice.events({ after: 1 }))).map((event) => event.type));

        const mixed = await client.batch([
          alice.prepare.deposit({ cents: 500 }, { key: "once" }), alice.prepare.withdraw({ cents: 999 }),
          alice.prepare.deposit({ cents: 1 }, { ifRevision: 1 }), alice.prepare.deposit({ cents: 1 }, { ifRevision: 3 }),
        ]);
        show(...mixed.map((each) => (each instanceof HoldfastError ? each.name : [each.reply, !!each.replayed])));
        show(await client.batch(["alice", "bob", "nobody"].map((id) => client.account(id).prepare.balance())), await client.batch([]));

        const many = await client.batch(numbers.map((cents) => client.account(`n${cents}`).prepare.deposit({ cents })));
        show(`${many.map((each) => (each instanceof HoldfastError ? each : each.reply))}` === `${numbers}`);
        await client.batch(numbers.map(() => client.account("long").prepare.deposit({ cents: 1 })));
        show(`${(await all(client.account("long").events())).map((event) => event.revision)}` === `${numbers}`);
        const large = await client.batch([600_000, 600_000, 1 << 20].map((size) => alice.prepare.transfer({ cents: 1, to: "x".repeat(size) })));
        show(...large.map((each) => each instanceof HoldfastError && each.status));

        const totals = await client.account.aggregate({ sum: "balance", min: "balance", max: "balance", prefix: "n" });
        show(totals.count, totals.sum, totals.min, totals.max);
        show((await all(client.account.entities({ prefix: "n", orderBy: "balance desc", limit: 2 }))).map((each) => each.id));
        show(...(await Promise.all([undefined, 1030, 0].map(async (limit) => (await all(client.account.entities({ prefix: "n", limit }))).length))));
        show((await all(client.account.select("balance", { where: "id = 'bob'" }))).map((each) => each.state));

        const erased = await client.account("bob").erase({ key: "forget" });
        if ((await client.account("bob").erase({ key: "forget" })).receipt.index !== erased.receipt.index) throw new Error("erased twice");
        show(erased.receipt.revision, await client.account("bob").balance());
        const rounded = await client.account.aggregate({ sum: "9007199254740993", prefix: "alice" }).catch((error) => error);
        if (!(rounded instanceof RangeError)) throw new Error("a sum was rounded");
        """,
    ]

    @Test(arguments: Runtime.allCases) func `every call returns the right result, and passes strict type checks`(
        _ runtime: Runtime
    ) async throws {
        try await Stage.run { stage in
            let bench = try await Bench(stage, runtime)
            try await bench.operate("effects", "pause", "receipt")
            let output = try await bench.run(Self.calls[runtime]!)
            let expected = """
                [false,true,500]
                [true,30,false,2]
                [500,["sent","arrived"]]
                [[500,true],"Refused","HoldfastError",[471,false]]
                [[471,30,0],[]]
                [true]
                [true]
                [422,422,413]
                [1100,605550,1,1100]
                [["n1100","n1099"]]
                [1100,1030,0]
                [[{"balance":30}]]
                [2,0]

                """
            #expect(output == expected)
            try await bench.checkTypes()
        }
    }

    /// Plays several nodes under `/NAME`, and prints for each request the name, the caller's port, and the ids of a
    /// batch. The node `down` hangs up. An item's id says what goes wrong, and how often.
    private static let recorder = """
        import collections, http.client, http.server, json, sys
        attempts = collections.Counter()
        node = http.client.HTTPConnection(sys.argv[1].removeprefix("http://"))

        class Recorder(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                name, path = self.path[1:].split("/", 1)
                print(name, self.client_address[1], *(item["id"] for item in body.get("requests", [])), flush=True)
                if name == "down":
                    self.close_connection = True
                    return
                answer = {"results": [self.item(each) for each in body["requests"]]} if "requests" in body else self.forward(path, body)
                text = json.dumps(answer).encode()
                self.send_response(200)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            def item(self, item):
                attempts[item["key"]] += 1
                fault, _, times = item["id"].partition("-")
                is_struck = attempts[item["key"]] <= float(times or 0)
                if not (is_struck and fault == "busy"):
                    [result] = self.forward("v1/batch", {"requests": [item]})["results"]
                status, code = (503, "overloaded") if fault == "busy" else (504, "outcome-unknown")
                return {"status": status, "body": {"error": {"code": code, "message": "no", "requestID": "a"}}} if is_struck else result

            def forward(self, path, body):
                node.request("POST", "/" + path, json.dumps(body), {"Content-Type": "application/json"})
                return json.load(node.getresponse())

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Recorder)
        print(f"http://127.0.0.1:{server.server_port}", flush=True)
        server.serve_forever()
        """

    private static let recorded: [Runtime: String] = [
        .python: """
        import os, sys
        from bank import Client, HoldfastError

        client = lambda *names, **options: Client([f"{sys.argv[1]}/{name}" for name in names], **options)
        spread = client("a", "b", "c", "down")
        for _ in range(60):
            spread.account("alice").balance()

        def send(client, *ids):
            requests = [client.account(id).prepare.deposit({"cents": 1}) for id in ids]
            results = client.batch(requests)
            assert all(getattr(result, "key", request.key) == request.key for request, result in zip(requests, results))
            print(*(type(each).__name__ if isinstance(each, HoldfastError) else f"{each.reply}{'r' * each.replayed}" for each in results[-4:]))

        send(client("retried"), "well", "busy-1", "lost-2", "well")
        send(client("stuck", timeout=0.5), "busy-Infinity", "lost-Infinity")
        send(client("down", timeout=0.2), *["x"] * 1002)

        forked = client("forked").account("alice")
        forked.balance()
        if os.fork() == 0:
            os._exit(forked.balance())
        assert os.wait()[1] == forked.balance() == 0
        """,
        .typescript: """
        import { Client, HoldfastError, OutcomeUnknown } from "./bank.js";

        declare const process: { argv: string[] };
        const client = (names: string[], timeoutMilliseconds?: number) => new Client(names.map((name) => `${process.argv[2]}/${name}`), { timeoutMilliseconds });
        const spread = client(["a", "b", "c", "down"]);
        for (let call = 0; call < 60; call++) await spread.account("alice").balance();

        async function send(client: Client, ...ids: string[]) {
          const requests = ids.map((id) => client.account(id).prepare.deposit({ cents: 1 }));
          const results = await client.batch(requests);
          if (results.some((each, place) => each instanceof OutcomeUnknown && each.key !== requests[place]!.key)) throw new Error("another key");
          console.log(results.slice(-4).map((each) => (each instanceof HoldfastError ? each.name : `${each.reply}${each.replayed ? "r" : ""}`)).join(" "));
        }

        await send(client(["retried"]), "well", "busy-1", "lost-2", "well");
        await send(client(["stuck"], 500), "busy-Infinity", "lost-Infinity");
        await send(client(["down"], 200), ...Array(1002).fill("x"));
        """,
    ]

    @Test(arguments: Runtime.allCases)
    func `calls are spread over kept connections, and a batch repeats only what is unsettled`(_ runtime: Runtime)
        async throws
    {
        try await Stage.run { stage in
            let bench = try await Bench(stage, runtime)
            let proxy = try await bench.startProxy(Self.recorder)
            defer { proxy.signal(SIGKILL) }
            let output = try await bench.run(Self.recorded[runtime]!, String(proxy.output.dropLast()))
            #expect(
                output
                    == "1 1 1r 2\nNotCommitted OutcomeUnknown\nOutcomeUnknown OutcomeUnknown NotCommitted NotCommitted\n"
            )
            let lines = proxy.output.split(separator: "\n").map { $0.split(separator: " ") }
            func requests(to names: Substring...) -> [[Substring]] { lines.filter { names.contains($0[0]) } }
            #expect(
                requests(to: "retried").map { $0.dropFirst(2).joined(separator: " ") } == [
                    "well busy-1 lost-2 well", "busy-1 lost-2", "lost-2",
                ])
            for name: Substring in ["a", "b", "c"] { #expect(requests(to: name).count >= 10, "\(name)") }
            // Each hang-up may cost `fetch` a connection, as all the names have one address.
            let hangUps = requests(to: "down").count { $0.count == 2 }
            #expect(hangUps < 15 && Set(requests(to: "a", "b", "c").map { $0[1] }).count <= 3 + hangUps)
            if runtime == .python {
                let ports = requests(to: "forked").map { $0[1] }
                #expect(ports.count == 3 && ports[0] == ports[2] && ports[0] != ports[1])
            }
        }
    }

    /// Four callers pay until the account `stop` has money. The program prints a line for each round, and then whether
    /// the sum is what was answered.
    private static let payers: [Runtime: String] = [
        .python: """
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
                print("round\\n", end="", flush=True)
            return cents

        cents = sum(ThreadPoolExecutor(4).map(pay, range(4)))
        print("missing:", cents - client.account.aggregate(sum="balance", prefix="p")["sum"])
        """,
        .typescript: """
        import { Client, HoldfastError } from "./bank.js";

        declare const process: { argv: string[] };
        const client = new Client(process.argv[2]!.split(","));
        let cents = 0;

        async function pay(caller: number) {
          while (!(await client.account("stop").balance())) {
            await client.account(`p${caller}`).deposit({ cents: 1 });
            const results = await client.batch(Array.from({ length: 30 }, (_, number) => client.account(`p${number % 10}`).prepare.deposit({ cents: 1 })));
            for (const each of results) if (each instanceof HoldfastError) throw each;
            cents += 31;
            console.log("round");
          }
        }

        await Promise.all([0, 1, 2, 3].map(pay));
        console.log(`missing: ${cents - (await client.account.aggregate({ sum: "balance", prefix: "p" })).sum!}`);
        """,
    ]

    @Test(arguments: Runtime.allCases)
    func `no call fails or counts twice while each node in turn is killed`(_ runtime: Runtime) async throws {
        try await Stage.run { stage in
            let bench = try await Bench(stage, runtime, nodes: 3)
            let payer = try await bench.start(Self.payers[runtime]!, bench.urls.joined(separator: ","))
            defer { payer.signal(SIGKILL) }
            func goesOn() async -> Bool {
                let wanted = payer.output.utf8.count + 8 * "round\n".utf8.count
                return await waitUntil(within: .seconds(30)) { payer.output.utf8.count >= wanted }
            }
            #expect(await goesOn())
            for node in bench.nodes {
                node.kill()
                _ = await node.waitForExit()
                #expect(await goesOn())
                _ = try await stage.restart(node)
            }
            try await bench.operate("entity", "send", "account", "stop", "deposit", #"{"cents":1}"#)
            #expect(await bench.output(of: payer).replacing("round\n", with: "") == "missing: 0\n")
        }
    }
}
