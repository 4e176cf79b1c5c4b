import KVBase
import KVRequests
import Testing

@testable import KVReplication

/// Records the replies that it receives.
// SENDABLE: each test uses it from one thread.
final class Listener: ReplySink, @unchecked Sendable {
    private(set) var heard: [UInt64: ServiceError.Code?] = [:]

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        precondition(heard[tag] == nil, "request \(tag) was answered twice")
        heard[tag] = .some(reply.error?.code)
    }
}

@Suite("Writes of a leader on their way")
struct ProposalsTests {
    private let listener = Listener()

    private func filled(
        _ proposals: inout Proposals,
        tag: UInt64,
        joinsPrevious: Bool = false
    ) throws -> Proposals.Filling {
        add(&proposals, tag: tag)
        let taken = proposals.takeFilled()
        return try #require(taken)
    }

    private func add(_ proposals: inout Proposals, tag: UInt64, joinsPrevious: Bool = false, deadline: UInt64 = 100) {
        var batch = RequestBatch()
        let (key, value) = (Array("key".utf8), [UInt8](repeating: 1, count: 100))
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { batch.put(key, $0, tag: tag, joinsPrevious: joinsPrevious) }
        }
        batch.bytes.withUnsafeBytes { bytes in
            proposals.add(
                RoutedRequest(bytes: bytes, item: batch.items[0], shard: ShardID(0), epoch: Epoch(1)),
                origin: Origin(sink: listener, tag: tag, deadline: deadline)
            )
        }
    }

    @Test func `an entry takes few transactions, since all their replies are in memory together`() throws {
        var proposals = Proposals(entryBytesMax: 1 << 20)
        for tag in 0..<40 {
            var batch = RequestBatch()
            let key = Array("key".utf8)
            key.withUnsafeBytes { key in for _ in 0..<3 { batch.get(key, tag: 0) } }
            let isOne = batch.joinAsTransaction(from: 0, flags: [], tag: UInt64(tag))
            #expect(isOne)
            // A transaction inside a session also counts as a transaction.
            if tag % 2 == 1 { batch.putLastInSession(SessionStamp(session: 1, sequence: 1, lowestOutstanding: 1)) }
            batch.bytes.withUnsafeBytes { bytes in
                proposals.add(
                    RoutedRequest(bytes: bytes, item: batch.items[0], shard: ShardID(0), epoch: Epoch(1)),
                    origin: Origin(sink: listener, tag: UInt64(tag), deadline: 100)
                )
            }
        }
        var counts: [Int] = []
        while let entry = proposals.takeFilled() { counts.append(entry.items.count) }
        #expect(counts == [16, 16, 8])
    }

    @Test func `writes that store short values again never fill an entry's rows`() {
        let valueBytes = 16_000
        var (proposals, batch) = (Proposals(entryBytesMax: 1 << 20), RequestBatch())
        Array("key".utf8).withUnsafeBytes { batch.expire($0, .after(milliseconds: 1_000), tag: 0) }
        batch.bytes.withUnsafeBytes { bytes in
            let request = RoutedRequest(bytes: bytes, item: batch.items[0], shard: ShardID(0), epoch: Epoch(1))
            for tag: UInt64 in 0..<3_000 {
                proposals.weigh(request) { _ in .bytes(valueBytes) }
                proposals.add(request, origin: Origin(sink: listener, tag: tag, deadline: 100))
            }
        }
        var counts: [Int] = []
        while let entry = proposals.takeFilled() { counts.append(entry.items.count) }
        #expect(counts.reduce(0, +) == 3_000)
        #expect(counts.allSatisfy { $0 * valueBytes < Limit.entryRowBytes.value / 2 })
    }

    @Test func `each origin keeps its sink and its numbers when sinks alternate`() {
        let other = Listener()
        var origins = OriginList()
        for tag: UInt64 in 0..<5 {
            origins.append(Origin(sink: tag == 2 ? other : listener, tag: tag, deadline: 10 + tag, arrival: 20 + tag))
        }
        for origin in origins { origin.fail(ServiceError(.overloaded, "busy")) }
        let (deadlines, arrivals) = (origins.map { $0.deadline }, origins.map { $0.arrival })
        #expect(listener.heard.keys.sorted() == [0, 1, 3, 4])
        #expect(other.heard.keys.sorted() == [2])
        #expect(deadlines == [10, 11, 12, 13, 14])
        #expect(arrivals == [20, 21, 22, 23, 24])
    }

    @Test func `a leader elected again takes back the places of its earlier reign`() throws {
        var (proposals, logged) = (Proposals(entryBytesMax: 1_000), LoggedWrites())
        let old = try filled(&proposals, tag: 1)
        logged.wait(old, index: 5, term: 1)
        let new = try filled(&proposals, tag: 2)
        logged.wait(new, index: 4, term: 3)
        #expect(listener.heard == [1: .unknownOutcome])
        #expect(logged.takeWaiter(at: 4, term: 3)?.origins?.map(\.tag) == [2])
        #expect(proposals.bytes == 0 && logged.bytes == 0)
    }

    @Test func `another term's entry at the place is an unknown outcome, never an answer`() throws {
        var (proposals, logged) = (Proposals(entryBytesMax: 1_000), LoggedWrites())
        let entry = try filled(&proposals, tag: 1)
        logged.wait(entry, index: 7, term: 2)
        #expect(logged.takeWaiter(at: 7, term: 3) == nil)
        #expect(listener.heard == [1: .unknownOutcome])
    }

    @Test func `a write that joins the one before shares its entry, however full that is`() throws {
        var proposals = Proposals(entryBytesMax: 50)
        add(&proposals, tag: 1)
        add(&proposals, tag: 2, joinsPrevious: true)
        add(&proposals, tag: 3)
        #expect(proposals.takeFilled()?.origins.map(\.tag) == [1, 2])
        #expect(proposals.takeFilled()?.origins.map(\.tag) == [3])
    }

    @Test func `what was never proposed in time is refused, what was is unknown`() throws {
        var (proposals, logged) = (Proposals(entryBytesMax: 50), LoggedWrites())
        let entry = try filled(&proposals, tag: 1)
        logged.wait(entry, index: 1, term: 1)
        add(&proposals, tag: 2)
        proposals.expire(at: 100, with: ServiceError(.overloaded, "busy"))
        logged.expire(at: 100)
        #expect(listener.heard == [1: .unknownOutcome, 2: .overloaded])
        logged.expire(at: 200)
        #expect(logged.takeWaiter(at: 1, term: 1)?.origins == nil)
        #expect(proposals.bytes == 0 && logged.bytes == 0)
    }
}
