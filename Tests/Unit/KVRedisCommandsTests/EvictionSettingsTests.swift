import KVBase
import KVService
import Testing

@testable import KVRedisCommands

@Suite struct `CONFIG SET of limits and policies` {
    /// Runs commands as one node would, and returns its `maxmemory` settings and its own limit.
    private func run(_ commands: String...) throws -> (values: String, nodeBytesMax: UInt64, isOrdered: Bool) {
        var (status, nodeBytesMax, isOrdered) = (EvictionStatus(), UInt64(0), false)
        for command in commands {
            var settings = EvictionSettings()
            let words = command.split(separator: " ").map(String.init)
            for index in stride(from: 0, to: words.count, by: 2) {
                let isTaken = try settings.take(words[index], words[index + 1])
                #expect(isTaken)
            }
            let next = settings.nodeBytesMax(replacing: status.rules)
            isOrdered = settings.concernsCluster(status.rules, mayBeOutdated: false)
            if isOrdered { settings.apply(to: &status.rules, nodeBytesMax: nodeBytesMax) }
            nodeBytesMax = status.rules[.general] == nil ? next ?? nodeBytesMax : 0
        }
        let values = EvictionSettings.values(status.rules, nodeBytesMax: nodeBytesMax, asked: [])
        return (values.map(\.1).joined(separator: " "), nodeBytesMax, isOrdered)
    }

    @Test func `under noeviction, the limit stays with the node`() throws {
        #expect(try run("maxmemory 1kb maxmemory-policy noeviction") == ("1024 noeviction", 1_024, false))
        #expect(try run("maxmemory-db1 5", "maxmemory 7") == ("7 noeviction 5 noeviction", 7, false))
    }

    @Test func `the limit follows the policy to the cluster and back, in either order`() throws {
        #expect(try run("maxmemory 9", "maxmemory-policy ALLKEYS-LRU") == ("9 allkeys-lru", 0, true))
        #expect(try run("maxmemory-policy allkeys-lru", "maxmemory 9") == ("9 allkeys-lru", 0, true))
        #expect(
            try run("maxmemory-policy volatile-ttl maxmemory 9", "maxmemory-policy noeviction") == (
                "9 noeviction", 9, true
            )
        )
    }

    @Test func `a database's limit alone never evicts`() throws {
        let values = try run("maxmemory-policy allkeys-lru maxmemory 9", "maxmemory-db3 5").values
        #expect(values == "9 allkeys-lru 5 noeviction")
    }

    @Test func `the policy default removes a database's rule`() throws {
        #expect(
            try run("maxmemory-db3 5 maxmemory-policy-db3 allkeys-lfu", "maxmemory-policy-db3 default").values
                == "0 noeviction"
        )
        #expect(try run("maxmemory-db3 0").values == "0 noeviction")
    }

    @Test(arguments: [
        "maxmemory-policy lru", "maxmemory-policy default", "maxmemory-db1 -1",
        "maxmemory-db1 5 maxmemory-policy-db1 default",
    ])
    func `a bad value is refused`(command: String) { #expect(throws: RESPError.self) { try run(command) } }

    @Test(arguments: ["maxmemory-db16", "maxmemory-db01", "maxmemory-general", "maxmemory-clients"])
    func `other names are left to other settings`(name: String) throws {
        var settings = EvictionSettings()
        #expect(try settings.take(name, "1") == false)
    }
}
