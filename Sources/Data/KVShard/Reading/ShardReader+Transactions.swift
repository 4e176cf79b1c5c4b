import KVBase
import KVCollections
import KVRequests

// An unlogged transaction has only reads and conditions; see `Request.isUnloggedTransaction`. It gets the same reply as
// a logged one, but needs no log entry.

/// A worker runs a transaction that has more reads of collections than this.
private let homeCollectionReadsMax = 16

extension ShardReader {
    /// Checks all conditions, then runs the requests in order.
    ///
    /// The reply's value holds all their replies. With `memoryOnly`, it returns `needsDisk` if a block must be read or
    /// the transaction is too large for the home scheduler.
    func transaction(
        _ bytes: UnsafeRawBufferPointer,
        _ clocks: (logged: UInt64, wall: UInt64),
        memoryOnly: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Progress {
        guard !memoryOnly || Limit.homeTransactionBytes.admits(bytes.count) else { return .needsDisk }
        let requests: [Request]
        do {
            requests = try Request.requests(ofTransaction: bytes)
            // Leave a transaction with many collection reads to a worker. Each read has its own work limit, so together
            // they could stall the home scheduler.
            if memoryOnly, requests.count(where: { $0.operation == .collectionRead }) > homeCollectionReadsMax {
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
                    // Check the size before copying the value.
                    isTooLong =
                        memoryOnly && !Limit.homeTransactionReplyBytes.admits(replies.count + (row.value?.count ?? 0))
                    if !isTooLong { ReplyFormat.append(row, tag: tag, to: &replies) }
                }
                guard progress == .answered else { return progress }
                if isTooLong { return .needsDisk }
            }
            guard Limit.transactionReplyBytes.admits(replies.count) || allowance.admits(replies.count) else {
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
    /// The key's metadata, for evaluating a `Condition`.
    fileprivate var condition: StoredValue? {
        outcome == .found ? StoredValue(version: version, expiresAt: expiresAt, bytes: .empty) : nil
    }
}
