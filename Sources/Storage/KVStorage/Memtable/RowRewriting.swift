/// Decides which rows of a memtable are overwritten in place, instead of getting a new version.
///
/// A frequently changed row would otherwise fill memtables with versions that nobody can read, and each flush would
/// write the row again. Only rows whose key starts with `TabletOptions.rewrittenPrefix` are overwritten. Such a row has
/// spare bytes after its value, and stores the value's capacity just before its header.
struct RowRewriting {
    /// The size of the capacity field that precedes an overwritable row.
    static let roomWordBytes = 4
    /// In-place overwriting stops once the overwritten bytes reach this multiple of the memtable's capacity.
    ///
    /// The memtable then fills up and is flushed, which limits how much log a restart must replay.
    private static let capacitiesMax = 12
    /// Values longer than this get no spare bytes to grow into.
    private static let growingBytesMax = 4 << 10

    /// Rows may be overwritten if their key starts with this byte; -1 disables overwriting.
    private let prefix: Int
    private let overwrittenBytesMax: Int
    /// The number of bytes saved so far by overwriting rows in place instead of adding new versions.
    private(set) var overwrittenBytes = 0
    private var pinnedSequence = UInt64.max
    private var spareBytes = 0

    init(prefix: UInt8?, capacity: Int) {
        self.prefix = prefix.map(Int.init) ?? -1
        overwrittenBytesMax = Self.capacitiesMax * capacity
    }

    @inline(__always)
    func covers(_ key: ByteView) -> Bool { key.count > 0 && Int(key.base.load(as: UInt8.self)) == prefix }

    /// Starts a batch.
    ///
    /// - Parameters:
    ///   - pinnedSequence: The last sequence that any snapshot or iterator can see.
    ///   - spareBytes: The room that the memtable has beyond what the batch may need.
    mutating func begin(pinnedSequence: UInt64, spareBytes: Int) {
        (self.pinnedSequence, self.spareBytes) = (pinnedSequence, max(0, spareBytes))
    }

    /// Returns the capacity to allocate for a new value of `count` bytes, including spare bytes for growth.
    mutating func takeRoom(forValueOf count: Int) -> Int {
        let spare = count > Self.growingBytesMax ? 0 : min(count / 2, spareBytes)
        spareBytes -= spare
        return count + spare
    }

    /// Whether a new value of `count` bytes may overwrite an existing version of a row.
    ///
    /// `sequence` is the existing version's sequence number, and `room` is its capacity in bytes.
    mutating func replaces(sequence: UInt64, room: Int, withValueOf count: Int) -> Bool {
        guard sequence > pinnedSequence, count <= room, overwrittenBytes < overwrittenBytesMax else { return false }
        overwrittenBytes += count + KeyList.nodeHeader + KeyList.rowHeader
        return true
    }
}
