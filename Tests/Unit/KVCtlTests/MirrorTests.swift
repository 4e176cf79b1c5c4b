import KVBase
import KVClient
import Testing

@testable import kvctl

struct MirrorTests {
    private static let (foo, bar) = (Array("foo".utf8), Array("bar".utf8))

    private func set(_ key: [UInt8], in database: Int = 0) -> ChangeEvent {
        var event = ChangeEvent(kind: "set", key: key, type: .string, value: [1])
        (event.database, event.expiresAt) = (database, 5)
        return event
    }

    @Test func `the last event of a key decides its write`() {
        let events = [
            set(Self.foo), ChangeEvent(kind: "lpop", key: Self.foo, type: nil), set(Self.bar),
            ChangeEvent(kind: "hset", key: [1], type: .hash),
        ]
        let expected: [[UInt8]: MirrorPlan.Action] = [Self.foo: .delete, Self.bar: .put([1], expiresAt: 5), [1]: .copy]
        #expect(MirrorPlan(events, hasMore: false).actions == expected)
    }

    @Test func `a superseded key is copied only if no backlog follows`() {
        var event = ChangeEvent(kind: "set", key: Self.foo, type: .string)
        event.isSuperseded = true
        #expect(MirrorPlan([event], hasMore: true).actions.isEmpty)
        #expect(MirrorPlan([event], hasMore: false).actions == [Self.foo: .copy])
    }

    @Test func `a flush voids only earlier writes to its database and slots`() throws {
        // Redis Cluster puts foo into slot 12182, and bar into slot 5061.
        var flush = ChangeEvent(kind: "flush", key: [], type: nil)
        flush.flushedSlots = 12_000...12_999
        let elsewhere = try #require(Database(3)).stored(Self.foo)
        let plan = MirrorPlan([set(Self.foo), set(Self.bar), set(Self.foo, in: 3), flush], hasMore: false)
        #expect(Set(plan.actions.keys) == [Self.bar, elsewhere])
        #expect([Self.foo, Self.bar, elsewhere].map(plan.isFlushed) == [true, false, false])
        #expect(MirrorPlan([flush, set(Self.foo)], hasMore: false).actions.count == 1)
    }

    @Test func `a source has HTTP addresses, which default RESP ports imply`() throws {
        let endpoints = try ClusterSource.endpoints("kv://west:9000,9001,east:6402")
        #expect(endpoints.map(\.description) == ["west:9000", "west:9001", "east:8082"])
    }

    @Test(arguments: [
        "import --from kv://", "import --from kv://me:secret@west:8080", "import --from kv://west:8080 --from-user me",
        "import a.rdb --delete-others", "watch --exact", "watch --count 0", "watch --database 16",
        "changes keep --bytes 1GB",
    ])
    func `bad arguments are refused without showing a password`(line: String) {
        let error = #expect(throws: (any Error).self) {
            try KVCtl.command(for: line.split(separator: " ").map(String.init))
        }
        #expect(error.map { KVCtl.fullMessage(for: $0).contains("secret") } == false)
    }
}
