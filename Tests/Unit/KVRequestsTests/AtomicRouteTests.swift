import KVBase
import KVRequests
import Testing

struct AtomicRouteTests {
    private typealias Call = (command: CollectionCommand, line: String)

    /// The route of a transaction that runs `call`, and then increments or reads the key `last`.
    private func route(
        _ call: Call,
        then last: String,
        writes: Bool = true,
        in layout: ShardLayout = ShardLayout()
    )
        -> AtomicRoute
    {
        var batch = RequestBatch()
        batch.collection(call.command, call.line.split(separator: " ").map { Array($0.utf8) }, tag: 0)
        Array(last.utf8).withUnsafeBytes { writes ? batch.increment($0, by: 1, tag: 0) : batch.get($0, tag: 0) }
        return batch.atomicRoute(from: 0, in: layout, memberBytesMax: 4 << 20)
    }

    @Test func `a command whose cost depends on the stored data is tried before it is logged`() {
        let calls: [Call] = [
            (.lrange, "{a}k 0 -1"), (.hgetall, "{a}k"), (.hmget, "{a}k f g"), (.lpop, "{a}k 9"), (.ltrim, "{a}k 0 9"),
            (.sunionstore, "{a}k {a}l"), (.zremrangebyscore, "{a}k 0 9"), (.xadd, "{a}k MAXLEN 9 * f v"),
            (.sadd, "{a}k" + String(repeating: " m", count: 64)),
        ]
        for call in calls {
            #expect(route(call, then: "{a}n") == .tried, "\(call)")
            #expect(route(call, then: "{b}n") == .tried, "\(call)")
        }
    }

    @Test func `commands of bounded cost are logged directly`() {
        let calls: [Call] = [
            (.hset, "{a}k f v"), (.hget, "{a}k f"), (.lpop, "{a}k"), (.xadd, "{a}k * f v"), (.setbit, "{a}k 1 1"),
        ]
        for call in calls { #expect(route(call, then: "{a}n") == .transaction, "\(call)") }
        #expect(route((.hset, "{a}k f v"), then: "{b}n") == .chain)
    }

    @Test func `reads alone need no trial`() {
        #expect(route((.lrange, "{a}k 0 -1"), then: "{a}n", writes: false) == .transaction)
    }

    @Test func `a leader without an executor gets the transaction as it is`() {
        var layout = ShardLayout()
        layout.hasLeaderExecutor = false
        #expect(route((.lrange, "{a}k 0 -1"), then: "{a}n", in: layout) == .transaction)
    }
}
