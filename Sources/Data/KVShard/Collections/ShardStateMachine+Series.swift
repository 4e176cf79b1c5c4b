import KVBase
import KVCollections
import KVRequests
import KVStorage

// Batches consecutive commands on one spread collection, which are typical of pipelines and hot keys.

extension ShardStateMachine {
    /// Collects consecutive requests, beginning at `start`, that can run as one `CommandSeries`.
    ///
    /// A series needs at least two requests.
    @_specialize(where Store == Tablet)
    func series(from start: Int) throws(ApplyError) -> [CollectionRequest] {
        let key = entry.requests[start].key
        // Do not combine commands into a series while keyspace events are being recorded. Generating the events
        // requires each command's changes separately.
        guard start + 1 < entry.requests.count, entry.requests[start + 1].key.hasSameBytes(as: key),
            !entry.demand.contains(.changes),
            case .collection(let first) = entry.requests[start].body, let type = CommandSeries.type(for: first.command),
            isServed(entry.commands[start]), !removesForeignRow(entry.requests[start]),
            try !meetsLock(entry.requests[start]),
            let row = try present(key), entry.missing.isEmpty, isLive(row),
            row.kind.type == type, CommandSeries.canStart(on: row.kind)
        else { return [] }
        var series: [CollectionRequest] = []
        for position in start..<entry.requests.count {
            guard case .collection(let request) = entry.requests[position].body, isServed(entry.commands[position]),
                CommandSeries.type(for: request.command) == type, entry.requests[position].key.hasSameBytes(as: key)
            else { break }
            series.append(request)
        }
        return series
    }

    /// Stages consecutive commands on one collection together, as a `CommandSeries`.
    ///
    /// If the commands must run one by one or on a worker, this stages nothing and returns false.
    @_specialize(where Store == Tablet)
    func stage(_ requests: [CollectionRequest], from start: Int, wantsReplies: Bool) throws(ApplyError) -> Bool {
        let (key, slot) = (entry.requests[start].key, entry.requests[start].slot)
        guard let row = entry.known[key],
            case let series?? = try unlessInterrupted({
                try CommandSeries(requests, type: row.kind.type, in: slot, on: SeriesRows(self), commandContext)
            }),
            entry.collections.byteCount + series.changedBytesMax <= Limit.entryPageBytes.value
                || entry.allowance.isUnlimited
        else { return false }
        entry.collections.workBytes += series.workBytes
        let lastChange = series.steps.lastIndex { $0.isChange }
        if lastChange == nil { noteUse(of: key, row) }
        let base = wantsReplies ? entry.intoArena(series.replies).lowerBound : 0
        var answer = StagedReply(outcome: .result)
        (answer.version, answer.expiresAt, answer.type) = (row.version, row.expiresAt, row.kind.type)
        for (index, step) in series.steps.enumerated() {
            if index == lastChange {
                let hasRoom = entry.stage(series.changes)
                precondition(hasRoom, "a series outgrew its bound")
            } else if step.isChange {
                entry.mark.revision += 1
                entry.recordChange(.set, key, type: row.kind.type)
            }
            if step.isChange { answer.version = entry.mark.revision }
            guard wantsReplies else { continue }
            answer.ordinal = entry.commands[start + index].ordinal
            answer.value = base + step.reply.lowerBound..<base + step.reply.upperBound
            entry.replies.append(answer)
        }
        return true
    }
}

/// Gives a `CommandSeries` access to the shard's rows.
///
/// A page is evicted from the block cache before it changes, so that it can be edited in place. The changed pages are
/// cached again when the entry is committed. Until then, or if the series is abandoned, readers find the old pages in
/// the tablet.
private final class SeriesRows: CollectionRows {
    // Closures are faster here than a generic class: they are specialized for the store, so calls need no metadata
    // lookup.
    private let readRow: (Bytes) throws -> KeyRow?
    private let readPage: (PageKey) throws -> [UInt8]?
    private let vacate: (PageKey) -> Void

    @inline(__always)
    init(_ machine: ShardStateMachine<some RowStore>) {
        readRow = { try machine.row(of: $0) }
        readPage = { try machine.page($0) }
        // Cache an empty page in place of the old page. This keeps the cache slot, and readers treat an empty page as a
        // cache miss.
        vacate = {
            if !machine.isOnWorker, let name = $0.remembered(machine.plantedBugs) {
                machine.store.remember([], as: name)
            }
        }
    }

    func row(of key: Bytes) throws -> KeyRow? { try readRow(key) }

    func page(_ key: PageKey) throws -> [UInt8]? { try readPage(key) }

    func willChange(_ key: PageKey) { vacate(key) }
}
