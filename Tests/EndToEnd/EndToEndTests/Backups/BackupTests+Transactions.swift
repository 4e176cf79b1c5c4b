import Foundation
import KVTestSupport
import Testing

extension EndToEnd.`backups of a cluster` {
    private static let accounts = (0..<16).map { "account\($0)" }

    @Test func `transfers across groups keep their sum in backups that are taken meanwhile`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let repository = folder.file("r").path
        try TestCluster.run(nodes: 1, settings: ["cluster.shards=4"]) { cluster in
            try succeed(cluster.kvctl("group", "add"))
            try succeed(cluster.kvctl("shard", "join", "2", "--wait"))
            try whileTransferring(at: cluster.node(1).resp) {
                try succeed(cluster.kvctl("snapshot", "save", repository, "--name", "fenced", "--fence"))
                try succeed(cluster.kvctl("snapshot", "save", repository, "--name", "plain"))
                try succeed(cluster.kvctl("snapshot", "verify", repository + "/plain"))
                try succeed(cluster.kvctl("snapshot", "log", repository + "/fenced"))
            }
            let stale = try succeed(cluster.kvctl("snapshot", "save", repository, "--stale"))
            #expect(stale.errors.contains("only part of a transaction"))
            let older = try HTTPExchange.send("POST", "/admin/v1/snapshots", port: cluster.node(1).http, within: 30)
            #expect(older.status == 400 && "\(older.object)".contains("older client"))

            for (name, until) in [("plain", nil), ("fenced", nil), ("fenced", "end")] {
                try restore(repository + "/" + name, into: cluster, folder, until)
                try cluster.script("start")
                let metrics = { try? HTTPExchange.send("GET", "/metrics", port: cluster.node(1).http, within: 5).text }
                #expect(Poll.until(30) { metrics()?.contains("kv_feature_level 14") == true })
                let balances = try Self.accounts.compactMap { account -> Int? in
                    guard case .bulk(let digits) = try cluster.askUntilServed(1, ["GET", account]) else { return nil }
                    return Int(String(decoding: digits, as: UTF8.self))
                }
                #expect(balances.count == Self.accounts.count && balances.reduce(0, +) == 0, "\(name): \(balances)")
            }
        }
    }

    /// Runs `body` while a script keeps paying from the first account into all others.
    private func whileTransferring(at port: Int, _ body: () throws -> Void) throws {
        let script = "for i = 2, #KEYS do redis.call('DECR', KEYS[1]) redis.call('INCR', KEYS[i]) end return 1"
        let words = (["EVAL", script, "\(Self.accounts.count)"] + Self.accounts).map { Array($0.utf8) }
        try #require(try RESPConnection(port: port).ask(words) == .number(1))
        let (stop, ended) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        Thread.detachNewThread {
            let connection = try? RESPConnection(port: port)
            while stop.wait(timeout: .now()) == .timedOut, (try? connection?.ask(words)) != nil {}
            ended.signal()
        }
        defer {
            stop.signal()
            ended.wait()
        }
        try body()
    }
}
