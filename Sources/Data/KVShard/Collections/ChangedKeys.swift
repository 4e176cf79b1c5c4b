import KVBase
import KVCollections
import KVStorage

/// The keys that may have abandoned pages, because a shard has written their rows or heads.
///
/// Applying an entry only copies the keys, and a worker hashes them. The record starts as "any key" and returns to that
/// when it is full, so a replica whose collector does not take it spends nothing on it.
package struct ChangedKeys: Sendable {
    private static let bytesMax = 64 << 10
    /// A batch with more rows is not examined.
    private static let rowsMax = 4_096

    /// For each key, the slot of its head plus 1, or 0 for a key's own row, and then the key; nil stands for any key.
    private var encoded: [UInt8]?

    /// Returns the record, and starts an empty one.
    mutating func take() -> ChangedKeys { ChangedKeys(encoded: exchange(&encoded, with: [])) }

    @inline(__always)
    mutating func record(_ batch: borrowing WriteBatch) { if encoded != nil { append(batch) } }

    @inline(never)
    private mutating func append(_ batch: borrowing WriteBatch) {
        guard var bytes = encoded.take(), batch.count <= Self.rowsMax else { return }
        var isComplete = true
        func add(_ key: UnsafeRawBufferPointer, place: UInt64) {
            guard bytes.count + key.count <= Self.bytesMax else {
                isComplete = false
                return
            }
            bytes.append(byteCount: varintSize(place) + varintSize(UInt64(key.count)) + key.count) { memory in
                let offset = memory.store(varint: place, at: 0)
                _ = UnsafeMutableRawBufferPointer(rebasing: memory[offset...]).store(lengthPrefixed: key)
            }
        }
        batch.forEachMutation { mutation in
            switch mutation {
            case .row(let key, _) where key.first == TabletRows.userPrefix:
                add(UnsafeRawBufferPointer(rebasing: key[1...]), place: 0)
            case .row(let key, let owner?) where key.first == CollectionFormat.headPrefix:
                if let head = PageKey(rowKey: key) { add(owner, place: UInt64(head.slot.rawValue) + 1) }
            case .row: break
            case .range(let start, let end):
                let prefix = TabletRows.userPrefix
                if (start.first ?? 0) <= prefix, (end.first ?? 0) >= prefix { isComplete = false }
            }
        }
        if isComplete { encoded = bytes }
    }

    func add(to suspects: inout Suspects) {
        guard let encoded else {
            suspects = .all
            return
        }
        encoded.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            // `append` has written these bytes, so reading fails only at their end.
            while let place = try? reader.readVarint(), let key = try? reader.readLengthPrefixed() {
                suspects.insert(key, in: place == 0 ? Slot(key: key) : Slot(rawValue: UInt16(place - 1)))
            }
        }
    }
}
