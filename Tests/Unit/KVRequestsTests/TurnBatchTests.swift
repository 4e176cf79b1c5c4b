import KVRequests
import Testing

struct TurnBatchTests {
    private final class Sink: ReplySink {
        func complete(_ tag: UInt64, _ reply: borrowing Reply) {}
    }

    /// A read for each letter, tagged with that letter; a capital letter joins the read before it.
    private func reads(_ letters: String) -> RequestBatch {
        var batch = RequestBatch()
        for letter in letters.utf8 {
            [letter].withUnsafeBytes { batch.get($0, tag: UInt64(letter)) }
            if letter < UInt8(ascii: "a") { batch.joinLast(2) }
        }
        return batch
    }

    private func write(bytes: Int) -> RequestBatch {
        var batch = RequestBatch()
        [UInt8](repeating: 1, count: bytes).withUnsafeBytes { batch.put(.init(rebasing: $0[..<1]), $0, tag: 0) }
        return batch
    }

    @Test func `each sender's requests come out as they went in`() {
        let batches = [reads("ab"), write(bytes: 10), reads("cDe")]
        var (turn, copy) = (TurnBatch(), RequestBatch())
        for batch in batches { turn.add(batch, from: Sink()) }
        #expect(turn.senders.map(\.positions) == [0..<2, 2..<3, 3..<6])
        #expect(
            turn.senders.map(\.writes) == [false, true, false] && turn.senders.map(\.joins) == [false, false, true]
        )
        for (sender, batch) in zip(turn.senders, batches) {
            turn.copyRequests(at: sender.positions, to: &copy)
            #expect(copy.bytes == batch.bytes && copy.joins == batch.joins)
            #expect(copy.items.map(\.tag) == batch.items.map(\.tag))
            #expect(copy.items.map(\.offset) == batch.items.map(\.offset))
        }
    }

    @Test(arguments: [
        ([0, 1, 2, 3, 4], [false, true, true, false, true]), ([0, 2], [false, true]), ([1, 2], [false, true]),
        ([2, 4], [false, false]), ([0, 3, 4], [false, false, true]),
    ])
    func `a copy joins only the requests that were joined`(positions: [Int], joins: [Bool]) {
        var (turn, copy) = (TurnBatch(), reads("z"))
        turn.add(reads("aBCdE"), from: Sink())
        turn.copyRequests(at: 0..<5, to: &copy, where: positions.contains)
        #expect(copy.items.map(\.tag) == positions.map { turn.requests.items[$0].tag })
        #expect(copy.items.map(\.joinsPrevious) == joins && copy.joins == joins.contains(true))
    }

    @Test func `a copy of the reads keeps their senders and joins, and none of the writes`() {
        let (first, second) = (Sink(), Sink())
        var (turn, expected) = (TurnBatch(), TurnBatch())
        turn.add(reads("ab"), from: first)
        turn.add(write(bytes: 100_000), from: Sink())
        turn.add(reads("cDe"), from: second)
        expected.add(reads("abcDe"), from: first)
        let rest = turn.copyOfReads()
        #expect(rest.requests.bytes == expected.requests.bytes && rest.requests.bytes.capacity < 1_000)
        #expect(rest.requests.items.map(\.tag) == expected.requests.items.map(\.tag))
        #expect(rest.requests.items.map(\.joinsPrevious) == [false, false, false, true, false])
        #expect(rest.senders.map(\.positions) == [0..<2, 2..<5] && !rest.hasWrites)
        #expect(rest.senders.map { ObjectIdentifier($0.sink) } == [first, second].map { ObjectIdentifier($0) })
    }

    @Test func `a small turn ends the capacity of a large one`() {
        var turn = TurnBatch()
        for batch in [write(bytes: 100_000), reads("a")] {
            turn.add(batch, from: Sink())
            turn.removeAll()
        }
        #expect(turn.isEmpty && turn.readCount == 0 && !turn.hasWrites)
        #expect(turn.requests.bytes.capacity <= 16 << 10)
    }
}
