import KVBase
import KVRequests
import KVStorage

// Reads the rows that the commands of an entry need.

extension ShardStateMachine {
    /// Returns a key's row, including the changes made by this entry.
    ///
    /// If the row must be fetched first, this method adds the key to the `missing` list and returns nil.
    func present(_ key: UnsafeRawBufferPointer) throws(ApplyError) -> KnownRow? {
        let position = entry.known.add(key)
        let noted = entry.known[position]
        if noted.state != .unread { return noted.state == .missing ? nil : noted }
        let row = try fetch(key, needsValue: noted.needsValue)
        entry.known[position] = row
        return row.state == .missing ? nil : row
    }

    /// Whether the key's row must be read just so that the request can report its keyspace events.
    @inline(__always)
    func looksForNewKey(_ request: Request) -> Bool {
        guard entry.demand.contains(.newKeys) || entry.demand.contains(.expiries), request.operation == .put else {
            return false
        }
        return entry.demand.contains(.newKeys) || mark.flags.contains(.holdsExpiries)
    }

    /// Records for the eviction policies that a client's command has used a key without changing it.
    ///
    /// A changed key needs no record, because its version tells when it was written.
    @inline(never)
    func noteUse(of key: UnsafeRawBufferPointer, _ row: KnownRow) {
        if isLive(row) { store.noteRead(of: key) }
    }

    private func fetch(_ key: UnsafeRawBufferPointer, needsValue: Bool) throws(ApplyError) -> KnownRow {
        let bytesMax = needsValue ? Int.max : TabletRows.headerBytesMax
        let start = entry.arena.count
        if !entry.fetched.isEmpty, let row = entry.fetched.rows[TabletRows.key(key)] {
            guard let row else { return .absent }
            entry.arena.append(contentsOf: row)
        } else {
            let presence = try reader.withRow(key, wantsValue: needsValue, !isOnWorker) { row, _ in
                entry.arena.append(contentsOf: UnsafeRawBufferPointer(rebasing: row.prefix(bytesMax)))
            }
            switch presence {
            case .found: break
            case .absent: return .absent
            case .needsDisk:
                let rowKey = TabletRows.key(key)
                entry.missing.append(rowKey)
                if !needsValue { entry.missingHeads.insert(rowKey) }
                return .missing
            }
        }
        return try parseRow(from: start)
    }

    /// Decodes the row that occupies the arena from offset `start` to the end.
    private func parseRow(from start: Int) throws(ApplyError) -> KnownRow {
        do {
            return try entry.arena.withUnsafeBufferPointer { (arena) throws(DecodingError) in
                let row = UnsafeRawBufferPointer(UnsafeBufferPointer(rebasing: arena[start...]))
                let stored = try StoredValue(row)
                return KnownRow(
                    version: stored.version,
                    expiresAt: stored.expiresAt,
                    bytes: arena.count - stored.bytes.count..<arena.count,
                    kind: stored.kind
                )
            }
        } catch {
            throw .damagedRow(shard, error)
        }
    }
}
