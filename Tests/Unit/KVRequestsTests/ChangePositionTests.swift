import KVBase
import KVRequests
import Testing

@Suite struct ChangePositionTests {
    private static let cluster = ClusterID(high: 1, low: 2)

    @Test func `a position has the text that its format describes`() throws {
        // 01 · 03 00 00 00 00 00 00 00 · 03 · 0a 03 d2 04 · CRC32C
        let position = ChangePosition(cluster: Self.cluster, revisions: [5, 3, 300])
        #expect(position.text == "AQMAAAAAAAAAAwoD0gR1cOpD")
        #expect(try ChangePosition(parsing: "AQMAAAAAAAAAAwoD0gR1cOpD") == position)
    }

    @Test func `the longest position fits its limit and comes back whole`() throws {
        let revisions = (0..<ChangePosition.shardsMax).map { UInt64($0 % 2) << 63 }
        let position = ChangePosition(cluster: Self.cluster, revisions: revisions)
        #expect(position.text.utf8.count <= ChangePosition.textBytesMax)
        #expect(try ChangePosition(parsing: position.text) == position)
    }

    @Test func `a text that is cut, extended or mistyped is refused`() {
        let text = Array(ChangePosition(cluster: Self.cluster, revisions: [5, 3, 300]).text)
        var wrong = [String(text) + "A", String(text) + "=", " " + String(text)]
        for index in text.indices {
            var mistyped = text
            mistyped[index] = text[index] == "B" ? "C" : "B"
            wrong += [String(mistyped), String(text[..<index])]
        }
        for text in wrong {
            #expect(#expect(throws: ServiceError.self) { try ChangePosition(parsing: text) }?.code == .badPosition)
        }
    }

    @Test func `a position of another cluster or with too few shards is refused`() throws {
        let position = ChangePosition(cluster: Self.cluster, revisions: [5, 3])
        try position.check(isOf: Self.cluster, initialShardCount: 2)
        #expect(throws: ServiceError.self) { try position.check(isOf: Self.cluster, initialShardCount: 3) }
        #expect(throws: ServiceError.self) {
            try position.check(isOf: ClusterID(high: 1, low: 4), initialShardCount: 2)
        }
    }

    @Test func `a shard that a position lacks starts at the revision of its ancestor`() throws {
        var position = ChangePosition(cluster: Self.cluster, revisions: [5, 3, 9])
        position.widen(to: try #require(ShardRanges(initialCount: 2, cuts: [4_096, 12_288, 6_000, 14_000, 100])))
        #expect(position.revisions == [5, 3, 9, 3, 9, 3, 5])
    }

    @Test func `a filter never matches the cluster's own keys`() {
        #expect(ChangeFilter.all.matches(stored: Database.selectable[15].stored([1])))
        #expect(!ChangeFilter.all.matches(stored: Database.system.stored([1])))
    }

    @Test func `a filter may have 256 names, but not more`() throws {
        try ChangeQuery(ChangeFilter(keys: Array(repeating: [1], count: 256))).check()
        #expect(throws: ServiceError.self) {
            try ChangeQuery(ChangeFilter(keys: Array(repeating: [1], count: 257))).check()
        }
    }
}
