import KVBase
import KVService
import KVStorage

/// A read that is kept for later, with its own bytes.
struct HeldRead: Sendable {
    let bytes: [UInt8]
    private(set) var item: RequestBatch.Item
    let shard: ShardID
    let epoch: Epoch
    let origin: Origin

    init(_ request: RoutedRequest, _ origin: Origin) {
        bytes = Array(request.bytes)
        item = request.item
        shard = request.shard
        epoch = request.epoch
        self.origin = origin
    }

    /// The request to submit once the time is logged.
    ///
    /// A view of many keys goes through the log. As a plain read it could find another key expired, and wait again.
    var judged: HeldRead {
        var judged = self
        if item.operation == .transaction { judged.item.isWrite = true }
        return judged
    }

    func withRequest(_ body: (RoutedRequest) -> Void) {
        bytes.withUnsafeBytes { body(RoutedRequest(bytes: $0, item: item, shard: shard, epoch: epoch)) }
    }
}

/// A reply that a worker read from the disk, copied for the home scheduler.
struct DiskAnswer: Sendable {
    private let outcome: Reply.Outcome?
    private var version: UInt64 = 0
    private var expiresAt: UInt64 = 0
    private var integer: Int64 = 0
    private var value: [UInt8]?
    private var error: ServiceError?

    init(_ read: HeldRead, _ reader: ShardReader<Tablet>, loggedTime: UInt64, wallTime: UInt64) throws {
        var copied: (Reply.Outcome, UInt64, UInt64, Int64, [UInt8]?, ServiceError?)?
        try read.bytes.withUnsafeBytes { bytes in
            _ = try reader.read(try Request(bytes), loggedTime: loggedTime, wallTime: wallTime, memoryOnly: false) {
                reply in
                copied = (
                    reply.outcome, reply.version, reply.expiresAt, reply.integer, reply.value.map { Array($0) },
                    reply.error
                )
            }
        }
        outcome = copied?.0
        guard let copied else { return }
        (_, version, expiresAt, integer, value, error) = copied
    }

    /// Whether there was an answer; otherwise the time must be logged first.
    func deliver(to origin: Origin, _ shift: MomentShift, isOfTransaction: Bool) -> Bool {
        guard let outcome else { return false }
        var reply = Reply(outcome, version: version, expiresAt: expiresAt, integer: integer, error: error)
        guard let value else {
            shift.complete(origin, reply, isOfTransaction: isOfTransaction)
            return true
        }
        value.withUnsafeBytes { bytes in
            reply.value = bytes
            shift.complete(origin, reply, isOfTransaction: isOfTransaction)
        }
        return true
    }
}
