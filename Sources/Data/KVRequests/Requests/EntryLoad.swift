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
            // A put's row always fits: shards check it against a higher limit, which is larger than any entry.
            _ = addRow(bytes: shortRowBytesMax + value.count)
            return request.strings == nil || !exchange(&shard.hasChangedCollection, with: true)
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
