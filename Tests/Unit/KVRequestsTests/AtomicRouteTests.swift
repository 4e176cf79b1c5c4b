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
        return batch.atomicRoute(from: 0, in: layout)
    }

    @Test func `a transaction that writes is tried before it is logged, however cheap it looks`() {
        let calls: [Call] = [
            (.lrange, "{a}k 0 -1"), (.hset, "{a}k f v"), (.hget, "{a}k f"), (.lpop, "{a}k"), (.setbit, "{a}k 1 1"),
        ]
        for call in calls {
            #expect(route(call, then: "{a}n") == .tried, "\(call)")
            #expect(route(call, then: "{b}n") == .tried, "\(call)")
        }
    }

    @Test func `an error undoes a transaction unless its code marks it as the command's own`() {
        let codes = ServiceError.Code.all + [.init(rawValue: "of_a_later_release")]
        let own = Set(codes.filter { ServiceError($0, "").isCommandsOwn })
        #expect(
            own == [.badRequest, .notAnInteger, .notANumber, .outOfRange, .wrongType, .notFound, .permissionDenied]
        )
        #expect(!Decision.Failure.decimalTooLarge.error.isCommandsOwn && !ServiceError.listingApart.isCommandsOwn)
    }

    @Test func `reads alone need no trial`() {
        #expect(route((.lrange, "{a}k 0 -1"), then: "{a}n", writes: false) == .transaction)
    }
}
