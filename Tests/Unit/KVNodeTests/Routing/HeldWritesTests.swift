import KVBase
import KVReplication
import KVRequests
import KVService
import Testing

@testable import KVRouting

struct HeldWritesTests {
    private let sink = CallbackSink { _ in }
    private var line: HeldWrites.Line { .client(ObjectIdentifier(sink)) }

    /// Writes with these tags; a negative number joins its write to the previous one, and 0 is a read.
    private func batch(_ tags: Int...) -> RequestBatch {
        var batch = RequestBatch()
        for tag in tags {
            [UInt8(1)].withUnsafeBytes { key in
                guard tag != 0 else { return batch.get(key, tag: 0) }
                batch.put(key, key, tag: UInt64(abs(tag)), joinsPrevious: tag < 0)
            }
        }
        return batch
    }

    private func drain(_ held: inout HeldWrites) -> [[UInt64]] {
        var tags: [[UInt64]] = []
        while let run = held.first(in: line) {
            tags.append(run.batch.items.map(\.tag))
            held.release(run)
        }
        return tags
    }

    @Test func `writes that wait for a former leader stay ahead of those that were not routed`() {
        var held = HeldWrites()
        held.append(.init(batch(4), for: sink, in: [line]))
        let routed = batch(1, -2, 3)
        for item in routed.items {
            let origin = Origin(sink: sink, tag: item.tag, deadline: 9)
            routed.withRequest(item) { held.putBack($0, item: item, origin: origin) }
        }
        #expect(held.routedCount == 2 && held.first(in: line)?.origins.map(\.tag) == [1, 2])
        #expect(drain(&held) == [[1, 2], [3], [4]])
        #expect(held.isEmpty && held.byteCount == 0 && held.routedCount == 0)
    }

    @Test func `a run in two lines waits for both, and holds up both`() {
        let lines = [1, 2].map { HeldWrites.Line.slot(NodeID(1), Slot(rawValue: $0)) }
        let runs = [[lines[0]], lines, [lines[1]]].map { HeldWrites.Run(batch(1), for: sink, in: $0) }
        var held = HeldWrites()
        for run in runs { held.append(run) }
        #expect(held.runs().elementsEqual(runs, by: ===) && runs.map(held.isFirst) == [true, false, false])
        held.release(runs[0])
        #expect(runs.dropFirst().map(held.isFirst) == [true, false])
        held.drop(runs[1])
        #expect(held.isFirst(runs[2]))
    }

    @Test func `joined writes are taken together, and the other requests keep their order`() {
        var taken: [[UInt64]] = []
        let left = batch(1, 0, 2, -3, 4).leaving(writesThat: \.isWrite) { writes in
            guard writes.items[0].tag == 2 else { return false }
            taken.append(writes.items.map(\.tag))
            return true
        }
        #expect(taken == [[2, 3]] && left.items.map(\.tag) == [1, 0, 4])
    }
}
