import KVBase
import KVRequests
import Testing

@testable import KVRouting

@Suite struct ChangeFeedPartsTests {
    private let shard = ShardID(0)

    private func event(_ revision: UInt64, _ key: String) -> ChangeEvent {
        ChangeEvent(shard: shard, revision: revision, key: Array(key.utf8), kind: .set, type: .string, time: 0)
    }

    private func filter(_ prefix: String) -> ChangeFilter { ChangeFilter(prefixes: [Array(prefix.utf8)]) }

    @Test func `a tail skips to just before the next match, and only from positions that it covers`() {
        var tail = ChangeTail(at: 10, confirmedAt: 0)
        tail.append([event(11, "a"), event(14, "b")], through: 15, bytesMax: .max)
        tail.append([event(17, "a")], through: 20, bytesMax: .max)
        let skips = [9, 10, 11, 16, 17, 25].map { tail.skip(from: $0, for: filter("a")) }
        #expect(skips == [9, 10, 16, 16, 20, 25])
    }

    @Test func `a full tail forgets its oldest changes, and no longer vouches for them`() {
        var tail = ChangeTail(at: 0, confirmedAt: 0)
        for revision in 1...100 as ClosedRange<UInt64> {
            tail.append([event(revision, "a")], through: revision, bytesMax: 1_000)
        }
        #expect(tail.bytes <= 1_000 && tail.start > 90 && tail.head == 100)
        #expect(tail.skip(from: 50, for: filter("b")) == 50)
        #expect(tail.skip(from: tail.start, for: filter("b")) == 100)
    }

    @Test func `the index finds the watches of a name's prefixes, however long they are`() {
        var index = WatchIndex()
        let long = String(repeating: "x", count: 200)
        let filters = ["", "a", "ab", "b", long].map(filter)
        for (id, filter) in filters.enumerated() { index.add(UInt64(id), filter) }
        #expect(index.candidates(for: Array("abc".utf8)).sorted() == [0, 1, 2])
        #expect(index.candidates(for: Array((long + "y").utf8)).sorted() == [0, 4])
        for (id, filter) in filters.enumerated() { index.remove(UInt64(id), filter) }
        #expect(index.isEmpty)
    }

    @Test func `a full page ends between revisions, and its position ends there too`() {
        var draft = PageDraft(from: ChangePosition(cluster: ClusterID(high: 0, low: 0), revisions: [0]), limit: 2)
        let events = [event(1, "a"), event(3, "b"), event(3, "c"), event(4, "d")]
        draft.add(ShardChanges(shard: shard, floor: 0, newest: 9, through: 9, events: events))
        #expect(draft.events == Array(events[..<3]) && draft.position.revisions == [3])
    }

    @Test func `a source that has failed is avoided for five seconds`() {
        var sources = ChangeSources()
        let (group, nodes) = (GroupID(1), [NodeID(1), NodeID(2)])
        sources.note(nodes[0], of: group, hasFailed: true, now: 1)
        #expect(sources.choose(from: nodes, for: group, now: 2) == nodes[1])
        #expect(sources.choose(from: nodes, for: group, now: 5_000_000_001) == nodes[0])
        sources.note(nodes[1], of: group, hasFailed: true, now: 3)
        #expect(sources.choose(from: nodes, for: group, now: 4) == nodes[0])
    }
}
