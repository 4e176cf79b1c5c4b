import KVBase
import KVCollections
import KVRequests
import KVShard
import KVStorage

/// A reply that a worker read from the disk, copied for the home scheduler.
struct DiskAnswer: Sendable {
    /// The reply; nil if the read must be retried, with more memory or after the leader has logged the current time.
    private var reply: Result<OwnedReply, ServiceError>?
    /// The elements that did not fit into this part of a long reply.
    private var rest: Listing?
    /// Whether the read was aborted because it needs more memory than the reader's `heldBytesMax`.
    private(set) var needsMemory = false

    init(_ read: HeldRequest, _ reader: ShardReader<Tablet>, loggedTime: UInt64, wallTime: UInt64) throws {
        var reply: Result<OwnedReply, ServiceError>?
        let end: (progress: ShardReader<Tablet>.Progress, rest: Listing?) = try read.bytes.withUnsafeBytes { bytes in
            try reader.readInParts(try Request(bytes), (loggedTime, wallTime)) { reply = $0 }
        }
        (self.reply, rest, needsMemory) = (reply, end.rest, end.progress == .needsDisk)
    }

    /// Runs `read`, and returns its result and the result's size in bytes.
    static func sized(_ read: () throws -> DiskAnswer) -> (answer: Result<DiskAnswer, any Error>, bytes: Int) {
        let answer = Result(catching: read)
        return (answer, (try? answer.get())?.byteCount ?? 0)
    }

    var byteCount: Int { (try? reply?.get())?.value?.count ?? 0 }

    /// Nil unless the reply has further parts.
    var firstPart: (reply: OwnedReply, rest: Listing)? {
        guard let rest, case .success(let part) = reply else { return nil }
        return (part, rest)
    }

    /// Sends the reply to the caller.
    ///
    /// Returns false if there is no reply yet. The read must then be retried after the leader has advanced the logged
    /// time.
    func deliver(to origin: Origin, readAt position: ReadPosition?, _ shift: MomentShift, isOfTransaction: Bool) -> Bool
    {
        switch reply {
        case nil: return false
        case .failure(let error): origin.complete(.failed(error), readAt: position)
        case .success(let owned):
            owned.lend { shift.complete(origin, $0, readAt: position, isOfTransaction: isOfTransaction) }
        }
        return true
    }
}
