/// The value files of one version, and how much of each is garbage.
///
/// Invariants:
/// 1. Each file holds the values of a range of origins (see `ValueID`). The files are sorted, and the ranges are disjoint.
/// 2. A value is *live* if an entry of one of the version's tables refers to it, even if no reader can see that entry.
/// 3. Every live value is in its file, and every file has a live value.
struct ValueFiles: Sendable {
    struct Entry: Sendable {
        let file: SSTableFile
        let origins: ClosedRange<UInt64>
        /// The file's size, and the total length of its values.
        let size: UInt64
        let valueBytes: UInt64
        /// The total length of the values that are no longer live.
        fileprivate(set) var deadBytes: UInt64 = 0 {
            didSet { deadShareMax = file.metadata.compression.storedShareMax(of: deadShare) }
        }
        /// The share of the file's size that is garbage, if the dead values are those that compress worst.
        private(set) var deadShareMax = 0.0

        fileprivate init(_ file: SSTableFile) {
            let first = Self.origin(of: file.metadata.smallest)
            origins = first...max(first, Self.origin(of: file.metadata.largest))
            (self.file, size, valueBytes) = (file, file.metadata.size, file.metadata.valueBytes)
        }

        private static func origin(of recordKey: [UInt8]) -> UInt64 {
            recordKey.withView { ValueID(recordKey: $0)?.origin ?? 0 }
        }

        var liveBytes: UInt64 { valueBytes - min(valueBytes, deadBytes) }
        var deadShare: Double { 1 - Double(liveBytes) / Double(max(1, valueBytes)) }
        /// The estimated part of the file's size that is garbage.
        var deadSize: UInt64 { min(size, UInt64(Double(size) * deadShare)) }
        var liveSize: UInt64 { size - deadSize }
        /// The size of a copy, if the live values are those that compress worst.
        var liveSizeMax: UInt64 { UInt64(Double(size) * file.metadata.compression.storedShareMax(of: 1 - deadShare)) }
    }

    let entries: [Entry]
    /// The sums over all files.
    let size: UInt64
    let deadSize: UInt64
    let deadSizeMax: UInt64
    private let valueBytes: UInt64

    init(_ entries: [Entry] = []) {
        self.entries = entries
        size = entries.reduce(0) { $0 &+ $1.size }
        deadSize = entries.reduce(0) { $0 &+ $1.deadSize }
        deadSizeMax = entries.reduce(0) { $0 &+ UInt64(Double($1.size) * $1.deadShareMax) }
        valueBytes = entries.reduce(0) { $0 &+ $1.valueBytes }
    }

    var isEmpty: Bool { entries.isEmpty }

    /// The estimated space on the disk that values of this total length take.
    func size(ofValueBytes bytes: UInt64) -> UInt64 {
        bytes >= valueBytes ? size : UInt64(Double(bytes) * Double(size) / Double(valueBytes))
    }

    /// The file that holds the values of an origin.
    func entry(ofOrigin origin: UInt64) -> Entry? {
        let position = entries.partitionPoint { $0.origins.upperBound >= origin }
        return position < entries.count && entries[position].origins.lowerBound <= origin ? entries[position] : nil
    }

    /// Returns the files after an edit; `released` has the bytes that became garbage, by file number.
    func applying(removed: Set<UInt64>, added: [SSTableFile], released: [UInt64: UInt64]) -> ValueFiles {
        guard !added.isEmpty || !isEmpty else { return self }
        var next = entries.filter { !removed.contains($0.file.metadata.number) } + added.map(Entry.init)
        if !added.isEmpty { next.sort { $0.origins.lowerBound < $1.origins.lowerBound } }
        for position in next.indices where !released.isEmpty {
            if let bytes = released[next[position].file.metadata.number] { next[position].deadBytes += bytes }
        }
        return ValueFiles(next)
    }

    /// The garbage of each file that has any, by file number.
    var deadBytes: [UInt64: UInt64] {
        entries.reduce(into: [:]) { if $1.deadBytes > 0 { $0[$1.file.metadata.number] = $1.deadBytes } }
    }

    /// Describes a violated invariant, if any; the tables refer to `referencedBytes` in total.
    func invariantViolation(referencedBytes: UInt64) -> String? {
        for (a, b) in zip(entries, entries.dropFirst()) where a.origins.upperBound >= b.origins.lowerBound {
            return "value files \(a.file.metadata.number) and \(b.file.metadata.number) overlap"
        }
        let live = entries.reduce(0) { $0 &+ $1.liveBytes }
        guard live != referencedBytes else { return nil }
        return "the value files have \(live) live bytes, and the tables refer to \(referencedBytes)"
    }
}
