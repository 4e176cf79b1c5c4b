import KVBase
import KVRequests

/// A short series of cells, each with a key and a value: a packed collection, a bucket, or a node of a tree.
///
/// Pages are small, so every search is a linear pass over the stored bytes, and nothing is decoded beforehand.
struct Page {
    /// Where one cell lies in the page.
    struct Cell {
        let start: Int
        let key: Range<Int>
        let value: Range<Int>

        var end: Int { value.upperBound }
        var range: Range<Int> { start..<end }
    }

    /// The maximum spare capacity to reserve when a page grows.
    private static var spareBytesMax: Int { 160 }

    private(set) var bytes: [UInt8]
    /// Any change that moves a cell clears the bookmarks.
    var bookmarks = Bookmarks()

    init(_ bytes: [UInt8] = []) { self.bytes = bytes }

    var size: Int { bytes.count }
    var isEmpty: Bool { bytes.isEmpty }

    func key(of cell: Cell) -> Bytes { bytes[cell.key] }
    func value(of cell: Cell) -> Bytes { bytes[cell.value] }

    // MARK: Reading

    /// Returns the first cell that satisfies `isWanted`, which is called for each cell in order.
    @inline(__always)
    func first(
        from offset: Int = 0,
        where isWanted: (Cell, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws -> Bool
    ) throws -> Cell? {
        try bytes.withUnsafeBytes { bytes in
            var reader = CellReader(bytes, at: offset)
            while !reader.isAtEnd {
                let cell = try reader.readCell()
                if try isWanted(cell, reader.view(cell.key), reader.view(cell.value)) { return cell }
            }
            return nil
        }
    }

    /// The cell that starts at `offset`; nil at the end of the page.
    @inline(__always)
    func cell(at offset: Int) throws -> Cell? { try first(from: offset) { _, _, _ in true } }

    /// The last bookmarked cell that satisfies `isWanted`, or else the first cell of the page.
    @inline(__always)
    func lastBookmark(where isWanted: (Cell) -> Bool) throws -> Cell? {
        var rest = bookmarks
        while let start = rest.popLast() {
            if let cell = try cell(at: start), isWanted(cell) { return cell }
        }
        return try cell(at: 0)
    }

    func lastCell() throws -> Cell? {
        try first(from: lastBookmark { _ in true }?.start ?? 0) { [size] cell, _, _ in cell.end == size }
    }

    /// Returns the cell at `index`; nil if the index is past the page's last cell.
    func cell(index: Int) throws -> Cell? {
        var rest = index
        return try first { _, _, _ in
            rest -= 1
            return rest < 0
        }
    }

    /// Finds the cell whose key equals `wanted`.
    ///
    /// The comparison ignores a prefix of each stored key, whose length in bytes is `skipped`.
    @inline(__always)
    func find(_ wanted: BytesView, skipped: Int = 0) throws -> Cell? {
        try first { _, key, _ in
            key.count == wanted.count &+ skipped && BytesView(rebasing: key[skipped...]).hasSameBytes(as: wanted)
        }
    }

    /// Compares a cell's key with `other`; the result is negative, zero or positive.
    @inline(__always)
    func compareKey(of cell: Cell, to other: BytesView) -> Int {
        bytes.withUnsafeBytes { compare(CellReader($0).view(cell.key), other) }
    }

    /// Finds the first cell whose key is greater than `bound`, or equal to it if `orEqual`.
    ///
    /// - Returns: that cell's offset (the page size if there is none), the previous cell's offset, and the number of
    ///   cells skipped.
    @inline(__always)
    func seek(
        above bound: BytesView,
        orEqual: Bool,
        from offset: Int = 0,
        isBranch: Bool = false
    ) throws -> (start: Int, previous: Int, index: Int) {
        try bytes.withUnsafeBytes { bytes in
            let wanted = leadingWord(of: bound)
            var (reader, previous, index) = (CellReader(bytes, at: offset), 0, 0)
            // Keys ascend, so nothing more can be skipped after a key that shares the bound's first eight bytes.
            var canSkip = true
            while true {
                if canSkip, isBranch {
                    index &+= reader.skipUnevenCells(below: wanted, last: &previous)
                } else if canSkip {
                    index &+= reader.skipCells(below: wanted, last: &previous)
                }
                guard !reader.isAtEnd else { return (bytes.count, previous, index) }
                let (start, key) = (reader.offset, try reader.readView())
                let order = compare(key, bound)
                if order > 0 || order == 0 && orEqual { return (start, previous, index) }
                _ = try reader.readField()
                canSkip = canSkip && (key.count < 8 || leadingWord(of: key) != wanted)
                previous = start
                index &+= 1
            }
        }
    }

    func cells() throws -> [Cell] {
        var cells: [Cell] = []
        cells.reserveCapacity(min(size / 8, 128))
        _ = try first { cell, _, _ in
            cells.append(cell)
            return false
        }
        return cells
    }

    /// Splits the cells into two pages: cells whose key satisfies `isFirst`, and all other cells.
    func partition(_ isFirst: (_ key: UnsafeRawBufferPointer) -> Bool) throws -> (Page, Page) {
        var (first, second) = ([UInt8](), [UInt8]())
        first.reserveCapacity(size)
        second.reserveCapacity(size)
        try bytes.withUnsafeBytes { bytes in
            _ = try self.first { cell, key, _ in
                let whole = UnsafeRawBufferPointer(rebasing: bytes[cell.range])
                if isFirst(key) { first.append(contentsOf: whole) } else { second.append(contentsOf: whole) }
                return false
            }
        }
        return (Page(first), Page(second))
    }

    // MARK: Changing

    /// Puts a cell in place of the bytes in `range`, which must start and end between cells.
    mutating func replace(_ range: Range<Int>, key: BytesView, value: BytesView = .empty) {
        splice(range, count: CellWriter.size(ofField: key.count) + CellWriter.size(ofField: value.count)) { writer in
            writer.write(field: key)
            writer.write(field: value)
        }
    }

    mutating func replace(_ range: Range<Int>, key: Bytes, value: Bytes) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { replace(range, key: key, value: $0) } }
    }

    /// Replaces the varint `old`, with which the cell's value ends.
    @inline(__always)
    mutating func replaceLastNumber(of cell: Cell, _ old: UInt64, with new: UInt64) {
        let (oldSize, size) = (CellWriter.size(of: old), CellWriter.size(of: new))
        guard size == oldSize else { return replaceEnd(of: cell, count: oldSize, with: new) }
        bytes.withUnsafeMutableBytes { bytes in
            var writer = CellWriter(bytes, at: cell.end &- size)
            writer.write(new)
        }
    }

    /// Replaces the last `count` bytes of a cell's value with a varint.
    @inline(never)
    private mutating func replaceEnd(of cell: Cell, count: Int, with number: UInt64) {
        var value = Array(value(of: cell).dropLast(count))
        value.append(varint: number)
        replace(cell.range, key: key(of: cell), value: value[...])
    }

    /// Appends whole cells of another page.
    mutating func append(cells: Bytes) { bytes.append(contentsOf: cells) }

    mutating func replace(_ range: Range<Int>, cells: Page) {
        bookmarks = Bookmarks()
        bytes.replaceSubrange(range, with: cells.bytes)
    }

    mutating func remove(_ range: Range<Int>) { splice(range, count: 0) { _ in } }

    /// Replaces `range` with `count` bytes, which `fill` must write.
    ///
    /// The page is edited in place unless its storage is shared.
    @inline(__always)
    private mutating func splice(_ range: Range<Int>, count: Int, _ fill: (inout CellWriter) -> Void) {
        let (size, growth) = (size, count - range.count)
        precondition(range.lowerBound >= 0 && range.upperBound <= size, "a range outside its page")
        bookmarks = Bookmarks()
        if growth < 0 {
            bytes.removeSubrange(range.lowerBound..<range.lowerBound - growth)
        } else if growth > 0 {
            let needed = size + growth
            if needed > bytes.capacity {
                bytes.reserveCapacity(needed + min(max(needed / 4, 4 * growth), Self.spareBytesMax))
            }
            // SAFETY: moving the later cells and calling `fill` together write all of the new bytes.
            bytes.append(byteCount: growth) { _ in }
        }
        guard count > 0 else { return }
        bytes.withUnsafeMutableBytes { bytes in
            if growth > 0, range.upperBound < size, let base = bytes.baseAddress {
                let rest = base + range.upperBound
                (rest + growth).copyMemory(from: rest, byteCount: size - range.upperBound)
            }
            var writer = CellWriter(bytes, at: range.lowerBound)
            fill(&writer)
        }
    }
}
