import KVBase
import KVRequests
import Testing

struct SpaceUseTests {
    private typealias Call = (command: CollectionCommand, line: String)

    private func batch(_ calls: [Call]) -> RequestBatch {
        var batch = RequestBatch()
        for call in calls {
            batch.collection(call.command, call.line.split(separator: " ").map { Array($0.utf8) }, tag: 0)
        }
        return batch
    }

    private func use(_ calls: Call...) -> SpaceUse {
        var batch = batch(calls)
        if calls.count > 1 { _ = batch.joinAsTransaction(from: 0, tag: 0) }
        return batch.bytes.withUnsafeBytes { SpaceUse(of: $0) }
    }

    @Test func `reads, removals and moves need no room`() {
        let calls: [Call] = [
            (.sinter, "{a}1 {a}2"), (.sort, "a"), (.bitfield, "a GET u8 0"), (.ltrim, "a 0 1"), (.smove, "{a}1 {a}2 m"),
            (.lmove, "{a}1 {a}2 LEFT LEFT"), (.xautoclaim, "a g c 0 0"), (.hexpire, "a 9 FIELDS 1 f"),
        ]
        for call in calls { #expect(use(call).fits(.exhausted), "\(call)") }
    }

    @Test func `taking a job allows a short record of it, until the reserve is low`() {
        let taking = use((.lpop, "{a}q"), (.hset, "{a}job state active"))
        #expect(taking.fits(.bookkeeping) && !taking.fits(.exhausted))
        let long: [Call] = [
            (.hset, "{a}job f " + String(repeating: "x", count: 5_000)), (.setbit, "{a}b 9999999 1"),
            (.sunionstore, "{a}1 {a}2"), (.sort, "{a}1 STORE {a}2"),
        ]
        for call in long { #expect(!use((.lpop, "{a}q"), call).fits(.bookkeeping), "\(call.command)") }
    }

    @Test func `a producer is refused even if it trims its queue`() {
        #expect(!use((.lpush, "q job"), (.ltrim, "q 0 99")).fits(.bookkeeping))
    }

    /// Counts commands that have run, each with the first token of its reply.
    private func use(after steps: [(call: Call, token: ResultToken)]) -> SpaceUse {
        var use = SpaceUse()
        for (call, token) in steps {
            let bytes = batch([call]).bytes
            var (effect, result) = (SpaceUse.Effect(), [UInt8]())
            result.append(token: token)
            result.withUnsafeBytes { effect.note(Reply(.result, value: $0)) }
            effect.loggedBytes = call.command.isWrite ? bytes.count : 0
            bytes.withUnsafeBytes { use.add($0, after: effect) }
        }
        return use
    }

    @Test func `a script may record each of the jobs that it takes`() {
        let record: (call: Call, token: ResultToken) = (
            (.rpush, "q " + String(repeating: "x", count: 50_000)), .integer(1)
        )
        #expect(use(after: [((.zremrangebyrank, "late 0 99"), .integer(100)), record]).fits(.bookkeeping))
        #expect(!use(after: [((.zremrangebyrank, "late 0 99"), .integer(1)), record]).fits(.bookkeeping))
        let trim: (call: Call, token: ResultToken) = ((.ltrim, "late 100 -1"), .ok)
        #expect(use(after: [((.lrange, "late 0 99"), .array(100)), trim, record]).fits(.bookkeeping))
        #expect(!use(after: [((.lrange, "late 0 99"), .array(0)), trim, record]).fits(.bookkeeping))
    }
}
