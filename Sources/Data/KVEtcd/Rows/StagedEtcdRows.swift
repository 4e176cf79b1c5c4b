import KVBase

/// A row to write, or to delete if it has no value.
package struct EtcdRowWrite: Sendable {
    package let key: [UInt8]
    package let value: [UInt8]?
}

/// The rows that one log entry has written so far, on top of the stored rows.
final class StagedEtcdRows: EtcdRowSource {
    private let stored: any EtcdRowSource
    private let plantedBugs: PlantedBugs
    private(set) var writes: [EtcdRowWrite] = []
    /// Whether all stored rows are deleted before `writes`.
    private(set) var isCleared = false
    /// The position of each key's last write.
    private var positions: [HashedBytes: Int] = [:]
    /// For each write, the position of the previous write to the same key.
    private var predecessors: [Int?] = []

    init(over stored: any EtcdRowSource, plantedBugs: PlantedBugs) {
        (self.stored, self.plantedBugs) = (stored, plantedBugs)
    }

    var firstRevision: Int64 { stored.firstRevision }

    func write(_ key: [UInt8], _ value: [UInt8]?) {
        predecessors.append(positions.updateValue(writes.count, forKey: HashedBytes(bytes: key[...])))
        writes.append(EtcdRowWrite(key: key, value: value))
    }

    func rollBack(toCount count: Int) {
        while writes.count > count {
            positions[HashedBytes(bytes: writes.removeLast().key[...])] = predecessors.removeLast()
        }
    }

    /// Deletes every row, which cannot be rolled back.
    func clear() {
        rollBack(toCount: 0)
        isCleared = true
    }

    /// The last write of each row, in the order of writing.
    var lastWrites: [EtcdRowWrite] {
        guard positions.count < writes.count else { return writes }
        let replaced = Set(predecessors.compactMap { $0 })
        return writes.indices.filter { !replaced.contains($0) }.map { writes[$0] }
    }

    func row(_ key: [UInt8]) throws -> [UInt8]? {
        if let position = positions[HashedBytes(bytes: key[...])] { return writes[position].value }
        return isCleared ? nil : try stored.row(key)
    }

    func cursor(from start: [UInt8], below end: [UInt8]) throws -> any EtcdCursor {
        let lower = isCleared ? nil : try stored.cursor(from: start, below: end)
        if plantedBugs.contains(.rangeMissesStagedRows), let lower { return lower }
        let range = EtcdKeyRange(start, end: end)
        let inside = positions.values.filter { range.contains(writes[$0].key) }.map { writes[$0] }
        return try MergedCursor(inside.ordered { $0.key.lexicographicallyPrecedes($1.key) }, over: lower)
    }
}

private final class MergedCursor: EtcdCursor {
    private var staged: ArraySlice<EtcdRowWrite>
    private let stored: (any EtcdCursor)?
    private var isAtStaged = false

    init(_ staged: [EtcdRowWrite], over stored: (any EtcdCursor)?) throws {
        (self.staged, self.stored) = (staged[...], stored)
        try settle()
    }

    var isValid: Bool { isAtStaged || stored?.isValid == true }

    func withRow(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws -> Void) throws {
        if isAtStaged, let write = staged.first {
            try write.key.withUnsafeBytes { key in try (write.value ?? []).withUnsafeBytes { try body(key, $0) } }
        } else {
            try stored?.withRow(body)
        }
    }

    func next() throws {
        if isAtStaged { staged.removeFirst() } else { try stored?.next() }
        try settle()
    }

    func seek(to key: [UInt8]) throws {
        staged = staged.drop { $0.key.lexicographicallyPrecedes(key) }
        try stored?.seek(to: key)
        try settle()
    }

    /// Skips the deleted and replaced rows.
    private func settle() throws {
        isAtStaged = false
        while !isAtStaged, let write = staged.first {
            if let stored, stored.isValid {
                var (isEarlier, isReplaced) = (false, false)
                try stored.withRow { key, _ in
                    (isEarlier, isReplaced) = (key.lexicographicallyPrecedes(write.key), key.elementsEqual(write.key))
                }
                if isEarlier { return }
                if isReplaced { try stored.next() }
            }
            if write.value == nil { staged.removeFirst() } else { isAtStaged = true }
        }
    }
}
