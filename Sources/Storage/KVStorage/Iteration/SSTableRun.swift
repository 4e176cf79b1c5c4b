/// Supplies a `BlockCursor` with the blocks of a sorted level, or of one level-0 table.
///
/// Its methods are called once per block, not once per entry.
final class SSTableRun {
    private let level: Level
    private let first: Int
    private let end: Int
    private let fillCache: Bool
    /// The index of the current table in `level`.
    private var position: Int
    private var reader: SSTableReader?
    private var blockIndex = 0
    private var blockCount = 0
    private var pin: Block?

    init(_ level: Level, _ range: Range<Int>, fillCache: Bool) {
        self.level = level
        first = range.lowerBound
        end = range.upperBound
        position = range.lowerBound
        self.fillCache = fillCache
    }

    func seekToFirst(_ cursor: inout BlockCursor) throws(StorageError) {
        cursor.close()
        try open(first)
        blockIndex = -1
        try advance(&cursor)
    }

    func seekToLast(_ cursor: inout BlockCursor) throws(StorageError) {
        cursor.close()
        try open(end - 1)
        blockIndex = blockCount
        try retreat(&cursor)
    }

    /// Moves the cursor to the first entry at or after (`key`, `tag`).
    func seek(_ key: ByteView, _ tag: UInt64, _ cursor: inout BlockCursor) throws(StorageError) {
        cursor.close()
        try open(firstTable(notBefore: key))
        guard let reader else { return }
        guard let index = try reader.indexPosition(notBefore: key) else {
            blockIndex = blockCount
            return try advance(&cursor)
        }
        blockIndex = index
        try load(&cursor)
        cursor.seek(key, tag)
        try check(cursor)
        if !cursor.isValid { try advance(&cursor) }
    }

    /// Moves the cursor to the last entry before (`key`, `tag`).
    func seekBefore(_ key: ByteView, _ tag: UInt64, _ cursor: inout BlockCursor) throws(StorageError) {
        cursor.close()
        let table = firstTable(notBefore: key)
        guard table < end else { return try seekToLast(&cursor) }
        try open(table)
        guard let reader else { return }
        guard let index = try reader.indexPosition(notBefore: key) else {
            blockIndex = blockCount
            return try retreat(&cursor)
        }
        blockIndex = index
        try load(&cursor)
        cursor.seekBefore(key, tag)
        try check(cursor)
        if !cursor.isValid { try retreat(&cursor) }
    }

    /// Moves to the first entry of the next non-empty block, which may be in a later table.
    ///
    /// At the end, the cursor becomes invalid.
    func advance(_ cursor: inout BlockCursor) throws(StorageError) {
        cursor.close()
        while position < end {
            blockIndex += 1
            if blockIndex >= blockCount {
                try open(position + 1)
                blockIndex = -1
                continue
            }
            try load(&cursor)
            cursor.seekToFirst()
            try check(cursor)
            if cursor.isValid { return }
        }
        pin = nil
    }

    /// Moves to the last entry of the previous block.
    func retreat(_ cursor: inout BlockCursor) throws(StorageError) {
        cursor.close()
        while position >= first, position < end {
            blockIndex -= 1
            if blockIndex < 0 {
                try open(position - 1)
                blockIndex = blockCount
                continue
            }
            try load(&cursor)
            cursor.seekToLast()
            try check(cursor)
            if cursor.isValid { return }
        }
        pin = nil
    }

    /// Throws if the cursor found a malformed entry.
    func check(_ cursor: BlockCursor) throws(StorageError) {
        guard cursor.isCorrupt, let reader else { return }
        throw reader.corrupt(try reader.handle(at: blockIndex), "malformed entries")
    }

    private func firstTable(notBefore key: ByteView) -> Int {
        if end - first == 1 { return level.endsBefore(first, key) ? end : first }
        return min(max(level.firstNotBefore(key), first), end)
    }

    private func open(_ table: Int) throws(StorageError) {
        guard table != position || reader == nil else { return }
        position = table
        reader = nil
        blockCount = 0
        guard table >= first, table < end else { return }
        let opened = try level.files[table].openReader()
        reader = opened
        blockCount = opened.blockCount
    }

    private func load(_ cursor: inout BlockCursor) throws(StorageError) {
        guard let reader else { return }
        let block = try reader.dataBlock(try reader.handle(at: blockIndex), fillCache: fillCache)
        pin = block
        cursor.open(block.view)
    }
}
