import KVBase
import KVCollections
import KVRequests

// Views: transactions that only read, under conditions or none (`Request.isView`). They are answered as `ShardStateMachine` answers a
// transaction of the log, without one.

/// What a view may cost the home scheduler; a longer one is for a worker.
private enum HomeBounds {
    static let requestBytesMax = 16 << 10
    static let replyBytesMax = 64 << 10
    static let collectionReadsMax = 16
}

extension ShardReader {
    /// Conditions first, all of them; then the requests in their order.
    ///
    /// The reply's value is all their replies. `needsDisk` where a block must be read, or where `memoryOnly` and it is too long for the home scheduler.
    func view(
        _ bytes: UnsafeRawBufferPointer,
        _ clocks: (logged: UInt64, wall: UInt64),
        memoryOnly: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Progress {
        guard !memoryOnly || bytes.count <= HomeBounds.requestBytesMax else { return .needsDisk }
        let requests: [Request]
        do {
            requests = try Request.requests(ofTransaction: bytes)
            // Each command on collections has its own budget of work.
            if memoryOnly, requests.count(where: { $0.operation == .collectionRead }) > HomeBounds.collectionReadsMax {
                return .needsDisk
            }
        } catch {
            body(.failed(ServiceError(.badRequest, "the transaction cannot be decoded: \(error)")))
            return .answered
        }
        for (position, request) in requests.enumerated() {
            guard case .check(let condition) = request.body else { continue }
            var isKept = true
            let progress = try look(at: request.key, wantsValue: false, clocks, memoryOnly) { row in
                guard !condition.holds(for: row.condition) else { return }
                isKept = false
                body(
                    Reply(
                        .conditionFailed,
                        version: row.version,
                        expiresAt: row.expiresAt,
                        integer: Int64(position)
                    )
                )
            }
            guard progress == .answered, isKept else { return progress }
        }
        var (replies, allowance) = ([UInt8](), self.allowance)
        for (position, request) in requests.enumerated() {
            let tag = UInt64(position)
            if request.operation == .check {
                ReplyFormat.append(Reply(.done), tag: tag, to: &replies)
            } else {
                var isTooLong = false
                let progress = try read(
                    request,
                    loggedTime: clocks.logged,
                    wallTime: clocks.wall,
                    memoryOnly: memoryOnly
                ) {
                    row in
                    // Told before it is copied.
                    isTooLong = memoryOnly && replies.count + (row.value?.count ?? 0) > HomeBounds.replyBytesMax
                    if !isTooLong { ReplyFormat.append(row, tag: tag, to: &replies) }
                }
                guard progress == .answered else { return progress }
                if isTooLong { return .needsDisk }
            }
            guard replies.count <= SessionLimits.transactionReplyBytesMax || allowance.admits(replies.count) else {
                body(.failed(.repliesTooLong))
                return .answered
            }
        }
        replies.withUnsafeBytes { replies in
            var reply = Reply(.done)
            reply.value = replies
            body(reply)
        }
        return .answered
    }
}

extension Reply {
    /// What a condition looks at.
    fileprivate var condition: StoredValue? {
        outcome == .found ? StoredValue(version: version, expiresAt: expiresAt, bytes: .empty) : nil
    }
}
