import Foundation
import HoldfastProcesses
import Testing

extension EndToEnd {
    @Suite(.needsBrowser) struct Dashboard {
        /// Runs a node with three counters, and a browser that lists them.
        private func run(_ body: (inout Browser, _ address: String) async throws -> Void) async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node1")
                launch.httpPort = try FreePorts.pick(1)[0]
                let node = try await stage.start(launch)
                for (id, balance) in [("poor", Int64(3)), ("rich", 100), ("<img src=x>", 4)] {
                    #expect(try await stage.increment(id, by: balance, at: node).line == "\(balance)")
                }
                let address = "http://127.0.0.1:\(launch.httpPort!)/"
                var page = try await Browser(stage: stage)
                do { try await body(&page, address) } catch {
                    await page.end()
                    throw error
                }
                await page.end()
            }
        }

        @Test func `entities are found by id and by an expression`() async throws {
            try await run { page, address in
                try await page.open("\(address)#kind=counter")
                try await page.expect("$('found').textContent", has: "3 found.")
                _ = try await page.value(
                    of: #"($('where').value = "state->>'balance' < 10", $('find').requestSubmit())"#)
                try await page.expect("$('found').textContent", has: "2 found.")
                let list = try await page.value(of: "$('entities').textContent")
                #expect(list.contains("<img src=x>") && list.contains("poor") && !list.contains("rich"), "\(list)")
                #expect(try await page.value(of: "document.querySelector('img')") == "null", "an id is text")

                _ = try await page.value(of: "($('where').value = 'balance <', $('find').requestSubmit())")
                try await page.expect("$('found').textContent", has: "the expression cannot be used")
                _ = try await page.value(
                    of: "($('where').value = '', $('prefix').value = 'x', $('find').requestSubmit())")
                try await page.expect("$('found').textContent", has: "No counter matches.")
            }
        }

        @Test func `a tag shows a customer's entities of all kinds`() async throws {
            try await run { page, address in
                try await page.open("\(address)#kind=counter")
                try await page.expect("$('found').textContent", has: "3 found.")
                let post = "{ method: 'POST', body: '{\"by\":1}', headers: { 'Content-Type': 'application/json' } }"
                for entity in ["counter/rate:@acme", "ledger/credit:@acme", "ledger/credit:@acme-labs"] {
                    _ = try await page.value(of: "fetch('/v1/entities/\(entity)/add', \(post)).then(() => 0)")
                }
                _ = try await page.value(of: "($('prefix').value = '@acme', $('find').requestSubmit())")
                try await page.expect("$('found').textContent", has: "2 with the tag @acme")
                let ids = "[...$('entities').rows].map(row => row.cells[0].textContent)"
                try await page.expect(ids, has: "counter rate:@acme,ledger credit:@acme")
            }
        }

        @Test func `a history goes on after an erasure, and says what is gone`() async throws {
            try await run { page, address in
                let revisions = "` Revisions: ${[...$('rows').rows].map(row => row.dataset.revision)}.`"
                try await page.open("\(address)#kind=counter&id=poor")
                try await page.expect(revisions, has: "Revisions: 1.")
                let post = "{ method: 'POST', body: '{\"by\":1}', headers: { 'Content-Type': 'application/json' } }"
                _ = try await page.value(
                    of: "fetch(path, { method: 'DELETE' }).then(() => fetch(path + '/add', \(post))).then(() => 0)")
                try await page.expect(
                    "$('gap').textContent + \(revisions)", has: "up to revision 2 are erased. Revisions: 3.")
            }
        }

        @Test func `entities are sorted across shards`() async throws {
            try await run { page, address in
                let ids = "[...$('entities').rows].map(row => row.cells[0].textContent)"
                try await page.open("\(address)#kind=counter&order=balance+desc")
                try await page.expect(ids, has: "rich,<img src=x>,poor")
                _ = try await page.value(of: "($('order').value = 'balance', $('find').requestSubmit())")
                try await page.expect(ids, has: "poor,<img src=x>,rich")
                _ = try await page.value(of: "find(null, 2)")
                try await page.expect("$('found').textContent", has: "The first 2 by balance.")
                _ = try await page.value(of: "$('more').click()")
                try await page.expect("$('found').textContent", has: "3 found.")
            }
        }

        @Test func `customer support sees balances, holds and expiries with a limited token`() async throws {
            try await Stage.run { stage in
                let tokens = "\(stage.folder)/tokens.json"
                let created = try await stage.run(
                    ["token", "create", "support", "--role", "read", "--prefix", "acme", "--file", tokens])
                var launch = try stage.launch(
                    "node1", arguments: ["--kinds", "counter,ledger", "--http-tokens", tokens])
                launch.httpPort = try FreePorts.pick(1)[0]
                let node = try await stage.start(launch)
                let commands = [
                    "ledger add acme --by 1000 --note invoice", "ledger reserve acme a --by -100",
                    "ledger settle acme a --by -37", "ledger reserve acme open --by -5", "ledger add zeta --by 1",
                    "counter increment acme:28 --by 3", "counter increment acme:05 --by 4 --expires-in 600",
                    "counter increment acme:10", "counter increment acme:05 --by 2",
                    #"ledger add zeta --by 1 --also {"kind":"counter","id":"acme:05","by":0}"#,
                ]
                for command in commands {
                    let result = try await stage.run(
                        command.split(separator: " ").map(String.init) + ["--connect", node.address])
                    try #require(result.exit == .code(0), "\(result)")
                }
                var page = try await Browser(stage: stage)
                do {
                    try await page.open("http://127.0.0.1:\(launch.httpPort!)/#kind=ledger&id=acme")
                    try await page.expect("$('access').hidden", has: "false")
                    _ = try await page.value(of: "($('token').value = '\(created.line)', $('access').requestSubmit())")
                    try await page.expect("$('summary').textContent", has: "This token is limited")
                    try await page.expect("$('figures').textContent", has: "balance 963, held 5, available 958")
                    try await page.expect("$('total').textContent", has: "Its balance is 963.")
                    try await page.expect("$('pending').textContent", has: "open-5")
                    let balances = "[...$('rows').rows].map(row => row.cells[3].textContent).join(' ')"
                    try await page.expect(balances, has: "963 963 1,000 1,000")
                    _ = try await page.value(of: "go({ kind: 'counter', id: 'acme:05' })")
                    let ids = "[...$('entities').rows].map(row => row.cells[0].textContent)"
                    try await page.expect(ids, has: "acme:05,acme:10,acme:28")
                    try await page.expect("$('total').textContent", has: "The 3 balances add up to 10.")
                    try await page.expect(balances, has: "6 6 4")
                    let causes = "[...$('rows').rows].map(row => row.cells[4].textContent + row.cells[7].textContent)"
                    try await page.expect(causes, has: "addledger/,add,add")
                    try await page.expect("$('pending').textContent", has: "the balance returns to 0")
                    _ = try await page.value(of: "find(null, 2).then(() => $('more').click())")
                    try await page.expect("$('found').textContent + \(ids)", has: "3 found.acme:05,acme:10,acme:28")
                } catch {
                    await page.end()
                    throw error
                }
                await page.end()
            }
        }

        @Test func `unknown values during a failover are not shown as numbers, or as up`() async throws {
            try await run { page, address in
                try await page.open(address)
                try await page.expect("$('members').textContent", has: "up")
                _ = try await page.value(of: "globalThis.fetch = () => Promise.reject(new Error('gone'))")
                try await page.expect("$('summary').textContent", has: "node does not respond")
                let members = "[$('members').rows[0].cells[3].textContent, $('members').querySelector('.good')]"
                #expect(try await page.value(of: members) == "unknown,")

                // A shard whose new owner has not reported yet, and then knows nothing of a voter.
                let shown = try await page.value(
                    of: """
                        (() => {
                          let seconds = 0;
                          performance.now = () => 1000 * seconds++;
                          const shown = [[1, 437000], [1, 437450], [], [2, 437900], [2, 438300]].map(([term, commit]) => {
                            cluster.shards = [{ shard: "counter/0", term, commit, voters: [1], behind: { 1: commit } }];
                            showRate();
                            return $("rate").textContent;
                          });
                          showMembers(true);
                          return [...shown.slice(1), $("members").rows[0].cells[6].textContent];
                        })()
                        """)
                #expect(shown == "450/s,?/s,?/s,400/s,?")

                let isCut = """
                    [0.05, 450, 92015, 150000, 4e7].some(top => (plot($("plot-rate"), [{ values: [top] }], " ms"),
                      [...$("plot-rate").querySelectorAll("text")].some(label => label.getBBox().x < 0)))
                    """
                #expect(try await page.value(of: isCut) == "false")
                let advice = """
                    (cluster.problems = [{ name: "a", message: "<b>", advice: "Run `cluster remove 2`." }], showProblems(),
                      [$("problems").textContent, $("problems").querySelector("code").textContent])
                    """
                #expect(try await page.value(of: advice) == "a?<b>Run cluster remove 2.,cluster remove 2")
            }
        }

        @Test func `an entity takes commands, and shows what each event changed`() async throws {
            try await run { page, address in
                try await page.open("\(address)#kind=counter&id=poor")
                try await page.expect("$('state').textContent", has: #""balance": 3"#)
                try await page.expect("document.querySelector('optgroup[label=Queries]')?.textContent", has: "balance")
                let send = { (by: String) in
                    "(document.querySelector('#fields input').value = '\(by)', $('command').requestSubmit())"
                }
                _ = try await page.value(of: send("9007199254740993"))
                try await page.expect("$('outcome').textContent", has: "done, reply 9007199254740996, revision 2.")
                try await page.expect("$('state').textContent", has: "9007199254740996")
                _ = try await page.value(of: send("9223372036854775807"))
                try await page.expect("$('outcome').textContent", has: "refused by the entity")

                try await page.expect("$('rows').rows.length", has: "2")
                _ = try await page.value(of: "$('rows').querySelector('a').click()")
                try await page.expect("$('note').textContent", has: "As it was at revision 2.")
                try await page.expect(
                    "[...$('differences').rows[0].cells].map(cell => cell.textContent)",
                    has: "balance,3,9007199254740996")
            }
        }

        @Test func `the dashboard follows a kind's events, lists parked work, and sends operators' requests`()
            async throws
        {
            try await run { page, address in
                try await page.open("\(address)#kind=counter&id=poor")
                try await page.expect("$('state').textContent", has: #""balance": 3"#)
                _ = try await page.value(of: "($('follow').click(), $('care').open = true)")
                try await page.expect("$('kinds').textContent", has: "counterversion 1 on node 1version 1none")
                try await page.expect("$('parked').textContent", has: "nothing")
                _ = try await page.value(
                    of: "(document.querySelector('#fields input').value = '5', $('command').requestSubmit())")
                try await page.expect("$('happened').textContent", has: #"poor2incremented{"by":5}"#)
                // The only node cannot leave, and says so.
                _ = try await page.value(
                    of: "(globalThis.confirm = () => true, $('leaving').value = '1', $('leave').requestSubmit())")
                try await page.expect("$('care-note').textContent", has: "node 1 cannot be removed")
                _ = try await page.value(
                    of: "(document.querySelector('#map button').click(), $('move').requestSubmit())")
                try await page.expect("$('care-note').textContent", has: "Move ledger/0: decided.")
            }
        }

        @Test func `one press of the button is one command, however often it is retried`() async throws {
            try await run { page, address in
                try await page.open("\(address)#kind=counter&id=poor")
                try await page.expect("$('state').textContent", has: #""balance": 3"#)
                // Moves the page's clock forward, so that it gives up soon.
                _ = try await page.value(
                    of: """
                        (globalThis.keys = [], globalThis.failure = 503, globalThis.said = '{"error": {"code": "overloaded", "message": "nobody", "requestID": "a"}}', globalThis.leaps = 0, globalThis.real = fetch,
                        Date.now = () => 9_000 * leaps++,
                        globalThis.fetch = (path, options) => {
                          if (options?.method !== "POST") return real(path, options);
                          keys.push(options.headers["Idempotency-Key"]);
                          return failure ? Promise.resolve(new Response(said, { status: failure })) : real(path, options);
                        })
                        """)
                let send = "(document.querySelector('#fields input').value = '5', $('command').requestSubmit())"
                _ = try await page.value(of: send)
                try await page.expect("$('outcome').textContent", has: "not committed. Nothing happened.")
                #expect(
                    try await page.value(of: "new Set(keys).size === 1 && keys.length > 1 && /^auto~/.test(keys[0])")
                        == "true")

                // A proxy's: the command may have reached the node.
                _ = try await page.value(of: "(keys.length = 0, globalThis.said = 'upstream connect error')")
                _ = try await page.value(of: send)
                try await page.expect("$('outcome').textContent", has: "outcome unknown.")
                _ = try await page.value(of: "(globalThis.failure = 0, $('again').click())")
                try await page.expect("$('outcome').textContent", has: "done, reply 8, revision 2.")
                #expect(try await page.value(of: "new Set(keys).size === 1 && keys.length > 2") == "true")
            }
        }
    }
}
