import KVBase
import KVRequests
import KVStorage

// Reads the rows that the commands of an entry need.

extension ShardStateMachine {
    /// Returns a key's row, including the changes made by this entry.
    ///
    /// If the row must be fetched first, this method adds the key to the `missing` list and returns nil.
    func present(_ key: UnsafeRawBufferPointer) throws(ApplyError) -> KnownRow? {
        var needsValue = true
        if let row = known[BorrowedKey(key)] {
            if row.state != .unread { return row.state == .missing ? nil : row }
            needsValue = row.needsValue
        }
        let bytesMax = needsValue ? Int.max : TabletRows.headerBytesMax
        let start = arena.count
        if !fetched.isEmpty, let row = fetched.rows[TabletRows.key(key)] {
            guard let row else { return remember(key, .absent) }
            arena.append(contentsOf: row)
        } else {
            let presence = try reader.withRow(key, !isOnWorker) { row in
                arena.append(contentsOf: UnsafeRawBufferPointer(rebasing: row.prefix(bytesMax)))
            }
            switch presence {
            case .found: break
            case .absent: return remember(key, .absent)
            case .needsDisk:
                let rowKey = TabletRows.key(key)
                missing.append(rowKey)
                if !needsValue { missingHeads.insert(rowKey) }
                _ = remember(key, .missing)
                return nil
            }
        }
        return remember(key, try parseRow(from: start))
    }

    func remember(_ key: UnsafeRawBufferPointer, _ row: KnownRow) -> KnownRow {
        known[BorrowedKey(key)] = row
        return row
    }

    /// Decodes the row that occupies the arena from offset `start` to the end.
    private func parseRow(from start: Int) throws(ApplyError) -> KnownRow {
        do {
            return try arena.withUnsafeBufferPointer { (arena) throws(DecodingError) in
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
