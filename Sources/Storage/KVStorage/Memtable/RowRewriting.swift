/// Decides which rows of a memtable are overwritten in place, instead of getting a new version.
///
/// A row that changes all the time would otherwise fill memtables with versions that nobody can read, and each flush
/// would write the row again. Only the rows that `TabletOptions.rewrittenPrefix` names take part. Each of them has
/// spare bytes behind its value, and a word before its header that says how long the value may become.
struct RowRewriting {
    /// The size of the word before a row.
    static let roomWordBytes = 4
    /// After overwriting this many times its capacity, a memtable fills up as usual.
    ///
    /// This bounds the log that a restart replays.
    private static let capacitiesMax = 12
    /// A longer value gets no spare bytes.
    private static let growingBytesMax = 4 << 10

    /// The first byte of the keys that take part; -1 for none.
    private let prefix: Int
    private let overwrittenBytesMax: Int
    /// The memory that overwriting has saved so far.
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

    /// The room for a new row's value.
    mutating func takeRoom(forValueOf count: Int) -> Int {
        let spare = count > Self.growingBytesMax ? 0 : min(count / 2, spareBytes)
        spareBytes -= spare
        return count + spare
    }

    /// Whether a value of `count` bytes replaces the version with this sequence and room.
    mutating func replaces(sequence: UInt64, room: Int, withValueOf count: Int) -> Bool {
        guard sequence > pinnedSequence, count <= room, overwrittenBytes < overwrittenBytesMax else { return false }
        overwrittenBytes += count + KeyList.nodeHeader + KeyList.rowHeader
        return true
    }
}
