/// An immutable list of the tables and value files that make up a tablet at one moment.
///
/// Each edit creates a new version, while readers continue to use their old version.
///
/// Invariants: level 0 is ordered newest first, and its tables may overlap. In each deeper level, tables are sorted and
/// disjoint.
final class Version: Sendable {
    static let levelCount = 7
    /// The level that edits and plans give to a value file.
    static let valueLevel = levelCount

    let levels: [Level]
    let values: ValueFiles
    /// The tables whose metadata comes from an older release and therefore lacks `expirySteps`.
    let olderTables: [(level: Int, file: SSTableFile)]
    /// The largest `longValueBytes` of any table.
    let longValueBytes: Int

    init(_ levels: [Level], values: ValueFiles = ValueFiles()) {
        precondition(levels.count == Self.levelCount, "a version of \(levels.count) levels")
        (self.levels, self.values) = (levels, values)
        longValueBytes = levels.lazy.flatMap(\.files).reduce(0) { max($0, $1.metadata.longValueBytes) }
        olderTables = levels.enumerated().flatMap { number, level in
            level.files.filter { $0.metadata.expirySteps == nil }.map { (number, $0) }
        }
    }

    static let empty = Version((0..<levelCount).map { _ in Level([]) })

    /// Returns a new version without the `removed` files and with the `added` ones.
    ///
    /// `released` has the bytes of values that became garbage, by the number of their value file.
    func applying(
        removed: Set<UInt64>,
        added: [(level: Int, file: SSTableFile)],
        released: [UInt64: UInt64] = [:]
    ) -> Version {
        var next: [Level] = []
        for (number, level) in levels.enumerated() {
            let coming = added.filter { $0.level == number }.map(\.file)
            if coming.isEmpty, !level.files.contains(where: { removed.contains($0.metadata.number) }) {
                next.append(level)
                continue
            }
            var files = level.files.filter { !removed.contains($0.metadata.number) } + coming
            if number == 0 {
                files.sort { $0.metadata.sequenceMax > $1.metadata.sequenceMax }
            } else {
                files.sort { compareKeys($0.metadata.smallest, $1.metadata.smallest) < 0 }
            }
            next.append(Level(files))
        }
        let valueFiles = added.filter { $0.level == Self.valueLevel }.map(\.file)
        return Version(next, values: values.applying(removed: removed, added: valueFiles, released: released))
    }

    /// Every table, with its level.
    var allTables: [(level: Int, file: SSTableFile)] {
        levels.enumerated().flatMap { number, level in level.files.map { (number, $0) } }
    }

    /// Every table and every value file.
    var allFiles: [(level: Int, file: SSTableFile)] { allTables + values.entries.map { (Self.valueLevel, $0.file) } }

    /// The tables that may hold newer entries for the keys of `file`, newest first.
    func tables(above file: SSTableFile) -> [SSTableFile] {
        allTables.map(\.file).prefix { $0 !== file }.filter {
            $0.metadata.overlaps(smallest: file.metadata.smallest, largest: file.metadata.largest)
        }
    }

    /// Describes a violated invariant, if any.
    func invariantViolation() -> String? {
        for (number, level) in levels.enumerated().dropFirst() {
            for (a, b) in zip(level.files, level.files.dropFirst()) where !a.metadata.endsBefore(b.metadata.smallest) {
                return "tables \(a.metadata.number) and \(b.metadata.number) of level \(number) overlap"
            }
        }
        for (number, level) in levels.enumerated() {
            for file in level.files where compareKeys(file.metadata.smallest, file.metadata.largest) > 0 {
                return "table \(file.metadata.number) of level \(number) ends before it starts"
            }
        }
        return values.invariantViolation(referencedBytes: levels.reduce(0) { $0 &+ $1.weight &- $1.bytes })
    }
}

extension SSTableMetadata {
    /// Whether every key of the table is before `key`.
    func endsBefore(_ key: [UInt8]) -> Bool { key.withView { endsBefore($0) } }

    /// Whether every key of the table is before `key`.
    func endsBefore(_ key: ByteView) -> Bool {
        let order = largest.withView { compareBytes($0, key) }
        return largestIsExclusive ? order <= 0 : order < 0
    }

    /// Whether the table may hold keys between the bounds, both inclusive.
    func overlaps(smallest: [UInt8], largest: [UInt8]) -> Bool {
        !endsBefore(smallest) && compareKeys(self.smallest, largest) <= 0
    }
}

/// One level of a version, with its tables' bounds in one flat buffer, so that a search needs no reference counting.
///
/// SAFETY: `memory` is filled in the initializer and freed in `deinit`.
// SENDABLE: immutable after the initializer.
final class Level: @unchecked Sendable {
    let files: [SSTableFile]
    /// The sums of the tables' sizes and weights.
    let bytes: UInt64
    let weight: UInt64
    /// Whether any table in this level has range deletions.
    let hasRanges: Bool
    private let memory: UnsafeMutableRawPointer
    /// The bytes per table in `memory`.
    ///
    /// Each table has five u32 fields: the offset and length of its smallest key, the same for its largest key, and
    /// `largestIsExclusive`.
    private static let stride = 20

    init(_ files: [SSTableFile]) {
        self.files = files
        bytes = files.reduce(0) { $0 + $1.metadata.size }
        weight = files.reduce(0) { $0 &+ $1.metadata.weight }
        hasRanges = files.contains { $0.metadata.rangeCount > 0 }
        let keyBytes = files.reduce(0) { $0 + $1.metadata.smallest.count + $1.metadata.largest.count }
        memory = .allocate(byteCount: files.count * Self.stride + keyBytes + 8, alignment: 8)
        var keyOffset = files.count * Self.stride
        for (position, file) in files.enumerated() {
            let row = memory + position * Self.stride
            for (column, key) in [file.metadata.smallest, file.metadata.largest].enumerated() {
                row.storeBytes(of: UInt32(keyOffset), toByteOffset: column * 8, as: UInt32.self)
                row.storeBytes(of: UInt32(key.count), toByteOffset: column * 8 + 4, as: UInt32.self)
                key.withView { (memory + keyOffset).copyMemory(from: $0.base, byteCount: $0.count) }
                keyOffset += key.count
            }
            row.storeBytes(of: file.metadata.largestIsExclusive ? 1 : 0, toByteOffset: 16, as: UInt32.self)
        }
    }

    deinit { memory.deallocate() }

    @inline(__always)
    func smallest(_ position: Int) -> ByteView { bound(position, 0) }

    @inline(__always)
    func largest(_ position: Int) -> ByteView { bound(position, 8) }

    @inline(__always)
    private func bound(_ position: Int, _ column: Int) -> ByteView {
        let row = memory + (position &* Self.stride &+ column)
        return ByteView(
            UnsafeRawPointer(memory + Int(row.load(as: UInt32.self))),
            Int(row.load(fromByteOffset: 4, as: UInt32.self))
        )
    }

    /// Whether every key of table `position` is before `key`.
    @inline(__always)
    func endsBefore(_ position: Int, _ key: ByteView) -> Bool {
        let order = compareBytes(largest(position), key)
        if order != 0 { return order < 0 }
        return memory.load(fromByteOffset: position &* Self.stride &+ 16, as: UInt32.self) != 0
    }

    /// Whether table `position` may hold `key`.
    @inline(__always)
    func mayHold(_ position: Int, _ key: ByteView) -> Bool {
        compareBytes(smallest(position), key) <= 0 && !endsBefore(position, key)
    }

    /// The index of the first table that ends at or after `key`, or `files.count` if there is none.
    ///
    /// The level must be sorted.
    @inline(__always)
    func firstNotBefore(_ key: ByteView) -> Int {
        var low = 0
        var high = files.count
        while low < high {
            let middle = (low &+ high) / 2
            if endsBefore(middle, key) { low = middle &+ 1 } else { high = middle }
        }
        return low
    }

    /// The tables that overlap the bounds, both inclusive.
    func overlapping(smallest: [UInt8], largest: [UInt8]) -> [SSTableFile] {
        files.filter { $0.metadata.overlaps(smallest: smallest, largest: largest) }
    }
}

extension Version {
    var weightBelowLevelZero: UInt64 { levels.dropFirst().reduce(0) { $0 + $1.weight } }

    var weight: UInt64 { levels[0].weight + weightBelowLevelZero }

    /// The estimated space on the disk that a table and its values take.
    func space(of table: SSTableMetadata) -> UInt64 {
        table.size + (table.valueBytes == 0 ? 0 : values.size(ofValueBytes: table.valueBytes))
    }

    var entryCount: UInt64 { levels.reduce(0) { $1.files.reduce($0) { $0 + $1.metadata.entryCount } } }
}
