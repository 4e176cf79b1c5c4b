package import KVBase

/// Tracks an upper bound on the bytes that a log entry writes to each shard, regardless of the stored values.
///
/// Each shard enforces its per-entry limit independently, so one shard could reject its request while another shard
/// applies its own. Requests that are joined into one entry are therefore atomic only if all of them are guaranteed to
/// fit. These bounds mirror the limits of `ShardStateMachine`.
package struct EntryLoad {
    private struct Shard {
        var rowBytes = 0
        /// Whether the entry already writes to a collection in this shard.
        ///
        /// Only the first such write is guaranteed to fit, because that write may use up most of the entry's limit.
        var hasChangedCollection = false
    }

    /// The overhead that a shard charges for each row, in addition to its key and value.
    private static let rowOverheadBytes = 24
    /// Room for a row's header and for a number as text.
    private static let shortRowBytesMax = 128

    private var shards: [ShardID: Shard] = [:]

    package init() {}

    /// Adds a request to the entry's load, and returns true if the request is guaranteed to fit within the entry's
    /// limits.
    package mutating func add(_ request: Request, to shard: ShardID) -> Bool {
        Self.add(request, to: &shards[shard, default: Shard()])
    }

    private static func add(_ request: Request, to shard: inout Shard) -> Bool {
        func addRow(bytes: Int) -> Bool {
            shard.rowBytes += request.key.count + rowOverheadBytes + bytes
            return shard.rowBytes <= Limit.entryRowBytes.value
        }
        switch request.body {
        case .get, .head, .check: return true
        // An upload may have been lost.
        case _ where request.flags.contains(.uploaded): return false
        case .append where request.strings != nil, .setRange where request.strings != nil:
            return !exchange(&shard.hasChangedCollection, with: true)
                && addRow(bytes: shortRowBytesMax + (request.strings?.pageSize.editedInRowBytesMax ?? 0))
        case .put(let value, _, _):
            // A put always fits: shards check puts against a higher limit, which is larger than any entry.
            _ = addRow(bytes: shortRowBytesMax + value.count)
            if request.strings != nil { shard.hasChangedCollection = true }
            return true
        case .delete: return addRow(bytes: 0)
        case .increment, .addDecimal: return addRow(bytes: shortRowBytesMax)
        case .expire, .append, .setRange: return addRow(bytes: shortRowBytesMax + Limits.valueBytesMax)
        case .collection(let collection):
            return !collection.command.isWrite || !exchange(&shard.hasChangedCollection, with: true)
        case .transaction(let bytes):
            guard let requests = try? Request.requests(ofTransaction: bytes) else { return false }
            return requests.count { !add($0, to: &shard) } == 0
        default:
            shard = Shard(rowBytes: Limits.batchBytesMax, hasChangedCollection: true)
            return false
        }
    }
}

extension RequestBatch {
    /// The longest encoded reply that holds a number or an error.
    private static let shortReplyBytesMax = 512

    /// Whether `joinAsChain` can send `items[first...]` atomically; if not, the items need the leader executor.
    ///
    /// A chain is atomic only if none of its transactions can fail while the others succeed. All writes must therefore
    /// fit into one empty entry, and all replies must fit within the reply limit.
    package func mayChain(from first: Int, in layout: ShardLayout, memberBytesMax: Int) -> Bool {
        let parts = items[first...]
        if layout.isDivided {
            // The leader refuses a chain that spans shards. Even slots that share a shard now could be separated by a
            // split, so use the leader executor if there is one.
            if layout.hasLeaderExecutor { return false }
            let shard = layout.locate(items[first].slot).shard
            guard parts.allSatisfy({ layout.locate($0.slot).shard == shard }) else { return false }
        }
        if layout.hasLeaderExecutor, mayOutgrowChain(from: first) { return false }
        if onlyReads(from: first) || !layout.hasLeaderExecutor || layout.plantedBugs.contains(.chainsWhatMayFail) {
            return true
        }
        guard parts.count * Self.shortReplyBytesMax <= SessionLimits.transactionReplyBytesMax,
            !mayExceedLimitInPart(from: first, memberBytesMax: memberBytesMax)
        else { return false }
        var (load, space, firstSpace) = (EntryLoad(), SpaceUse(), SpaceUse?.none)
        let fits = parts.allSatisfy { item in
            withRequest(item) { bytes in
                guard let request = try? Request(bytes, from: .logged), request.hasShortReply else { return false }
                if firstSpace == nil, item.slot != items[first].slot { firstSpace = space }
                space.add(request, bytes: bytes.count)
                return load.add(request, to: layout.locate(item.slot).shard)
            }
        }
        // A leader with a full disk judges a chain by its first transaction.
        return fits && space.fits(.bookkeeping) == (firstSpace ?? space).fits(.bookkeeping)
    }
}

extension Request {
    /// Whether the reply holds no stored value or element.
    fileprivate var hasShortReply: Bool {
        guard case .collection(let collection) = body else {
            return operation != .get && !flags.contains(.returnPrevious)
        }
        return collection.command.hasShortReply
    }
}
