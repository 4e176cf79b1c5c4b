import KVBase
import KVRequests
import KVStorage

/// Iterates over the keys of several overlays in ascending order.
///
/// It includes both the stored keys and the keys that were staged before the iteration began.
struct KeyMerge<Store: RowStore> {
    private struct Source {
        let overlay: ShardStateMachine<Store>
        var walk: ShardWalk<Store>
        /// The overlay's staged keys, in descending order.
        var staged: [[UInt8]]
    }

    /// The properties of a key that has not expired.
    typealias Live = (type: ValueType, expiresAt: UInt64)

    private struct Head {
        let key: [UInt8]
        /// Nil if the store has no live row for the key.
        let stored: Live?
        let source: Int
    }

    private var sources: [Source] = []
    /// The next key of each unfinished source, in descending order.
    private var heads: [Head] = []

    init(_ overlays: [ShardStateMachine<Store>], _ range: KeyRange) throws(ApplyError) {
        let upper = range.end.map { [TabletRows.userPrefix] + $0 } ?? [TabletRows.userEnd]
        for overlay in overlays {
            let walk = try ShardWalk(
                overlay.reader,
                lower: [TabletRows.userPrefix] + range.start,
                upper: upper,
                readsStrings: false
            )
            let known = overlay.entry.known
            let present = known.positions.compactMap { known[$0].state == .present ? Array(known.key(at: $0)) : nil }
            let staged = present.filter(range.contains).sorted { $1.lexicographicallyPrecedes($0) }
            sources.append(Source(overlay: overlay, walk: walk, staged: staged))
            try advance(sources.count - 1)
        }
    }

    /// The smallest remaining key; `live` is nil if the key was deleted or has expired.
    var first: (key: [UInt8], live: Live?)? {
        guard let head = heads.last else { return nil }
        let overlay = sources[head.source].overlay
        let row = head.key.withUnsafeBytes { overlay.entry.known[$0] }
        guard let row, row.state == .present || row.state == .absent else { return (head.key, head.stored) }
        return (head.key, overlay.isLive(row) ? (row.kind.type, row.expiresAt) : nil)
    }

    mutating func removeFirst() throws(ApplyError) { try advance(heads.removeLast().source) }

    private mutating func advance(_ index: Int) throws(ApplyError) {
        let stored = sources[index].walk.isInside ? Array(sources[index].walk.userKey) : nil
        if let stored, sources[index].staged.last?.lexicographicallyPrecedes(stored) != true {
            let row = try sources[index].walk.row()
            let isExpired = row.isExpired(at: sources[index].overlay.entry.mark.loggedTime)
            insert(Head(key: stored, stored: isExpired ? nil : (row.kind.type, row.expiresAt), source: index))
            if sources[index].staged.last == stored { sources[index].staged.removeLast() }
            try sources[index].walk.step()
        } else if let key = sources[index].staged.popLast() {
            insert(Head(key: key, stored: nil, source: index))
        }
    }

    private mutating func insert(_ head: Head) {
        heads.insert(head, at: heads.partitionPoint { !head.key.lexicographicallyPrecedes($0.key) })
    }
}
