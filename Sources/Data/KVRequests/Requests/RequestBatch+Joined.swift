import KVBase

// Requests that must share a log entry have a combined size limit. An entry that is too large for a message could never
// be committed, and would block all later entries.

extension RequestBatch {
    /// The framing overhead of each joined request, in the log entry and in its stored row.
    private static let joinedOverheadBytes = 64
    /// The bytes that are added to a delete's length when the size of joined requests is estimated.
    ///
    /// This is less than `joinedOverheadBytes`, because a delete writes no row header.
    private static let removalOverheadBytes = 20

    /// The maximum size of a request that can be logged or sent to another node without being split into parts.
    package static let wholeBytesMax = Limits.batchBytesMax + 256 << 10

    /// Whether `items[first...]` are too large for one logged transaction, and so need the leader executor.
    package func outgrowsTransaction(from first: Int) -> Bool {
        items.count - first > SessionLimits.transactionRequestsMax
            || size(from: first, overhead: 4) > Limits.batchBytesMax
    }

    /// Whether `items[first...]` are too long to be joined.
    package func outgrowsJoining(from first: Int) -> Bool { joinedSize(first..<items.count) > Limits.batchBytesMax }

    private func size(from first: Int, overhead: Int) -> Int {
        bytes.count - Int(items[first].offset) + (items.count - first) * overhead
    }

    private func joinedSize(_ chain: Range<Int>) -> Int {
        items[chain].reduce(0) { sum, item in
            sum + Int(item.length) + (item.operation == .delete ? Self.removalOverheadBytes : Self.joinedOverheadBytes)
        }
    }

    /// Makes the last `count` requests atomic within each group.
    ///
    /// - Precondition: they are all reads (`get` or `head`), all puts, all deletes or all clears. With other
    ///   operations, one request could fail while the rest succeed.
    package mutating func joinLast(_ count: Int) {
        guard count > 1 else { return }
        for index in items.indices.suffix(count - 1) { items[index].joinsPrevious = true }
        joins = true
    }

    /// Calls `body` with the encoded bytes of one request.
    package func withRequest<Result>(_ item: Item, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        bytes.withUnsafeBytes { body(item.request(in: $0)) }
    }

    /// Removes the runs of joined reads, and passes each to `take`.
    ///
    /// - Returns: the remaining requests in order; nil if nothing was removed.
    package func withoutJoinedReads(_ take: (ArraySlice<Item>) -> Void) -> RequestBatch? {
        without({ !items[$0.lowerBound].isWrite }, take: { if !$0.isEmpty { take(items[$0]) } })
    }

    /// Removes joined requests whose combined size is over the limit.
    ///
    /// The `refuse` closure is called for each removed request, and receives the combined size.
    ///
    /// - Returns: the remaining requests in order; nil if nothing was removed.
    package func withoutOutgrown(_ refuse: (_ tag: UInt64, _ bytes: Int) -> Void) -> RequestBatch? {
        without(
            { joinedSize($0) > Limits.batchBytesMax },
            take: { chain in
                let bytes = joinedSize(chain)
                for item in items[chain] { refuse(item.tag, bytes) }
            }
        )
    }

    /// Removes the chains of joined requests that satisfy `isTaken`, and passes them to `take`.
    private func without(_ isTaken: (Range<Int>) -> Bool, take: (Range<Int>) -> Void) -> RequestBatch? {
        guard joins else { return nil }
        let taken = items.chains(where: isTaken)
        guard !taken.isEmpty else { return nil }
        var rest = RequestBatch()
        var start = 0
        for chain in taken + [items.count..<items.count] {
            append(start..<chain.lowerBound, to: &rest)
            take(chain)
            start = chain.upperBound
        }
        return rest
    }

    func append(_ indices: Range<Int>, to rest: inout RequestBatch) {
        SharedBytes.lend(bytes) { bytes in
            for item in items[indices] {
                rest.append(item.request(in: bytes), like: item, tag: item.tag, joinsPrevious: item.joinsPrevious)
            }
        }
    }

    /// The error for joined requests whose combined size is over the limit.
    package static func outgrownError(bytes: Int) -> ServiceError {
        ServiceError(
            .tooLarge,
            "an atomic write of \(bytes) bytes is over the limit of \(Limits.batchBytesMax): split it into several commands"
        )
    }
}

extension [RequestBatch.Item] {
    /// Returns the index range of each chain of two or more joined requests that satisfies `isWanted`.
    package func chains(where isWanted: (Range<Int>) -> Bool) -> [Range<Int>] {
        var found: [Range<Int>] = []
        var start = 0
        while start < count {
            var end = start + 1
            while end < count, self[end].joinsPrevious { end += 1 }
            if end > start + 1, isWanted(start..<end) { found.append(start..<end) }
            start = end
        }
        return found
    }
}
