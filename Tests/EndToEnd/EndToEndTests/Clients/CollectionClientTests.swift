import Foundation
import KVClient
import KVTestSupport
import Testing

private func bytes(_ texts: String...) -> [[UInt8]] { texts.map { Array($0.utf8) } }

extension EndToEnd {
    /// Hashes, lists, sets and sorted sets through KVClient and kvctl.
    @Suite struct `collections in the clients` {
        private func withClient(
            _ cluster: TestCluster,
            _ body: @escaping @Sendable (KVClient) async throws -> Void
        ) throws {
            let configuration = KVClient.Configuration(
                endpoints: cluster.nodes.map { Endpoint(host: "127.0.0.1", port: $0.resp) },
                httpEndpoints: cluster.nodes.map { Endpoint(host: "127.0.0.1", port: $0.http) },
                requestTimeout: .seconds(60)
            )
            try waiting {
                let client = KVClient(configuration)
                try await body(client)
                await client.shutdown()
            }
        }

        @Test func `the typed calls do what they say`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                try withClient(cluster) { client in
                    try await Self.use(client.hash("h"))
                    try await Self.use(client.list("l"))
                    try await Self.use(client.set([0xff] as [UInt8]))
                    try await Self.use(client.sortedSet("z"))
                    let wrongCalls: [@Sendable () async throws -> Void] = [
                        { try await client.list("h").append(["a"]) },
                        { _ = try await client.get("h") },
                        { _ = try await client.get("h", consistency: .stale) },
                        { _ = try await client.get([0xff], consistency: .stale) },
                        {
                            let expiry = KeyExpiry.at(milliseconds: 1)
                            try await client.load(
                                [0x68],
                                type: .set,
                                elements: [.init([])],
                                mode: .extend,
                                expiry: expiry
                            )
                        },
                    ]
                    for call in wrongCalls {
                        let error = await #expect(throws: ClientError.self) { try await call() }
                        #expect(error?.isWrongType == true)
                    }
                    #expect(try await client.page(of: "h")?.elements.contains { $0.expiresAt > 0 } == true)
                    #expect(try await client.page(of: "absent") == nil)
                }
            }
        }

        private static func use(_ hash: HashKey) async throws {
            #expect(try await hash.set(["a": "1", "b": "2"]) == 2)
            #expect(try await hash.set("b", to: "3") == false)
            #expect(try await hash.increment("b", by: 4) == 7)
            #expect(try await hash.remove(["a", "none"]) == 1)
            #expect(try await hash.all() == [[0x62]: [0x37]])
            #expect(try await hash.get("b") == [0x37])
            #expect(try await hash.get("a") == nil)
            #expect(try await hash.expire("b", after: .seconds(3600)))
            #expect(try await hash.expire("a", after: .seconds(3600)) == false)
            #expect(try await hash.count() == 1)
        }

        private static func use(_ list: ListKey) async throws {
            #expect(try await list.popFirst() == [])
            #expect(try await list.append(["c", "x", "d", "x", "e", "f"]) == 6)
            #expect(try await list.prepend(["a", "b"]) == 8)
            #expect(try await list.removeAll("x") == 2)
            try await list.set(at: 2, to: "C")
            try await list.trim(to: 0, through: -2)
            #expect(try await list.range() == bytes("a", "b", "C", "d", "e"))
            #expect(try await list.popFirst() == bytes("a"))
            #expect(try await list.popLast(2) == bytes("e", "d"))
            #expect(try await list.element(at: -1) == [0x43])
            #expect(try await list.count() == 2)
        }

        private static func use(_ set: SetKey) async throws {
            #expect(try await set.add(["a", "b", "c", "a"]) == 3)
            #expect(try await set.remove(["c", "d"]) == 1)
            #expect(try await set.contains("a"))
            let popped = try await set.pop()
            #expect(try await set.all().union(popped) == Set(bytes("a", "b")))
            #expect(try await set.count() == 1)
        }

        private static func use(_ set: SortedSetKey) async throws {
            #expect(try await set.add(["a": 1, "b": 2, "c": .infinity, "d": -1e30, "e": 9]) == 5)
            #expect(try await set.increment("b", by: 0.5) == 2.5)
            #expect(try await set.score(of: "c") == .infinity)
            #expect(try await set.score(of: "none") == nil)
            #expect(try await set.rank(of: "e", isReversed: true) == 1)
            #expect(try await set.range(0, through: 1).map(\.member) == bytes("d", "a"))
            let range = try await set.range(scores: 1...Double.infinity, isReversed: true, offset: 1, limit: 2)
            #expect(range.map(\.score) == [9, 2.5])
            #expect(try await set.popLowest() == [ValueElement([0x64], score: -1e30)])
            #expect(try await set.popHighest().map(\.member) == bytes("c"))
            #expect(try await set.remove(scores: 0...1) == 1)
            #expect(try await set.remove(["e"]) == 1)
            #expect(try await set.count() == 1)
        }

        @Test(.thorough) func `kvctl shows collections, and an import restores their export`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let later: UInt64 = 4_000_000_000_000
                try withClient(cluster) { client in
                    let fields = [
                        ValueElement([0x62], value: [0xff], expiresAt: later), ValueElement([0x61], value: [0x31]),
                    ]
                    try await client.load([0x68], type: .hash, elements: fields, expiry: .at(milliseconds: later + 1))
                    let numbers = (0..<5_002).map { ValueElement(Array(String($0).utf8)) }
                    try await client.load([0x6c], type: .list, elements: numbers)
                    try await client.set([0xfe] as [UInt8]).add(["m"])
                    try await client.sortedSet("z").add(["low": -.infinity, "high": 2.5, "mid": 1])
                    try await client.put("text", "v")
                }
                let shell = try cluster.kvctl("shell", input: Array("get h\nget z\nscan\n".utf8)).successfulText()
                #expect(
                    shell == """
                        a\t1\nb\t\\xff\nlow\t-inf\nmid\t1\nhigh\t2.5
                        h\t(hash)\nl\t(list)\ntext\tv\nz\t(zset)\n\\xfe\t(set)

                        """
                )
                let hash = try cluster.kvctl("get", "h", "-o", "json").successfulText()
                #expect(
                    hash.contains(
                        #"{"expiresAt":\#(later),"member":{"base64":"Yg==","utf8":"b"},"value":{"base64":"/w=="}}"#
                    )
                )

                let table = try cluster.kvctl("export", "--format", "tsv")
                #expect(table.code == 7 && table.text == "text\tv\n")
                #expect(table.errors.contains("left out 4 collections (hash: 1, list: 1, set: 1, zset: 1)"))

                let export = try cluster.kvctl("export").successfulText()
                #expect(export.contains(#""expiresAt":\#(later + 1)}"#) && export.contains(#""type":"list","part":2"#))
                try cluster.kvctl("delete", "h", "z").successfulText()
                try cluster.kvctl("put", "z", "a string").successfulText()
                try cluster.kvctl("import", "-", input: Array(export.utf8)).successfulText()
                #expect(try cluster.kvctl("export").successfulText() == export)
                #expect(try cluster.kvctl("get", "l").successfulText() == (0..<5_002).map { "\($0)\n" }.joined())
            }
        }
    }
}
