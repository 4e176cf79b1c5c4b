import KVBase
import KVRequests
import Synchronization
import Testing

@testable import KVShard

/// Runs `while LLEN list > 0 do pop end`, and stops at an error or after 10,000 steps, as a script would.
private final class Drainer: ProgramRunner {
    let pop: RequestBatch
    let mostSteps = Mutex(0)

    init(pop: RequestBatch) { self.pop = pop }

    func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
        func call(_ request: RequestBatch) -> CollectionResult? {
            var result: CollectionResult?
            request.bytes.withUnsafeBytes {
                keys.serve($0) { if $0.error == nil { result = try? CollectionResult(OwnedReply(copying: $0)) } }
            }
            return result
        }
        let length = RequestBatch.command(.llen, "{a}l")
        var steps = 0
        while steps < 10_000, case .integer(1...) = call(length), call(pop) != nil { steps += 1 }
        mostSteps.withLock { $0 = max($0, steps) }
        return ProgramOutcome(answer: Array("\(steps)".utf8), isCommitted: true)
    }
}

/// Joins the values of numbered keys, up to the first absent key.
private struct Joiner: ProgramRunner {
    func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
        var joined: [UInt8] = []
        for number in 0... {
            var (read, value) = (RequestBatch(), [UInt8]?.none)
            Array("key:\(number)".utf8).withUnsafeBytes { read.get($0, tag: 0) }
            read.bytes.withUnsafeBytes { keys.serve($0) { value = $0.value.map(Array.init) } }
            guard let value else { break }
            joined += value
        }
        return ProgramOutcome(answer: joined, isCommitted: true)
    }
}

/// Follows a chain of keys, each of which names the next; every link costs a pass.
private struct ChainFollower: ProgramRunner {
    func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
        var (next, steps): ([UInt8]?, Int) = (Array("link:0".utf8), 0)
        while steps < 100, let key = next.take() {
            var read = RequestBatch()
            key.withUnsafeBytes { read.get($0, tag: 0) }
            read.bytes.withUnsafeBytes { keys.serve($0) { next = $0.value.map(Array.init) } }
            steps += 1
        }
        return ProgramOutcome(answer: [], isCommitted: true)
    }
}

@Suite struct `a dry run` {
    @Test func `does not keep a sequence's locks for a job that needs many passes`() throws {
        let shards = RoundBench()
        for number in 0..<30 { try shards.write { $0.put("link:\(number)", "link:\(number + 1)") } }
        let sequence = RequestBatch {
            $0.increment("{a}n")
            $0.program([], key: .empty, tag: 0)
            $0.increment("{a}n")
            $0.joinAsSequence()
        }
        let reply = try #require(try shards.coordinate([sequence], runner: ChainFollower())[0])
        #expect(reply.integer == SequenceEnd.nextRunsAlone.rawValue)
        #expect(shards.passCount == 9)
        #expect(try shards.write { $0.increment("{a}n") }.reply.integer == 2)
    }

    @Test func `finds many keys of a script that stops at an absent key`() throws {
        let shards = RoundBench()
        for number in 0..<200 { try shards.write { $0.put("key:\(number)", "\(number)") } }
        let replies = try shards.coordinate([RequestBatch { $0.program([], key: .empty, tag: 0) }], runner: Joiner())
        #expect(replies[0]?.value == (0..<200).flatMap { "\($0)".utf8 })
        #expect(shards.passCount <= 10)
    }

    @Test(arguments: [false, true]) func `ends a loop that waits for a missed pop`(spansSlots: Bool) throws {
        let shards = RoundBench()
        let elements = repeatElement(String(repeating: "x", count: 50), count: 200).joined(separator: " ")
        try shards.write { $0 = .command(.rpush, "{a}l \(elements)") }
        let drainer = Drainer(
            pop: spansSlots ? .command(.lmove, "{a}l {b}l LEFT LEFT", spansSlots: true) : .command(.lpop, "{a}l")
        )
        let replies = try shards.coordinate([RequestBatch { $0.program([], key: .empty, tag: 0) }], runner: drainer)
        #expect(replies[0]?.value == Array("200".utf8))
        #expect(drainer.mostSteps.withLock { $0 } < 2_000)
    }
}
