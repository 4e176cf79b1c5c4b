/// The offsets of cells that earlier searches found in a branch, so that later searches can start near their target.
///
/// Cells vary in size, so a search without bookmarks must step through all cells before its target. Bookmarks last for
/// one command or `CommandSeries`, and are never stored.
struct Bookmarks {
    /// Byte `n` belongs to the page's `n`th block of 128 bytes.
    ///
    /// Its top bit is set if the block has a bookmark, and the other bits hold the offset within the block.
    private var bits: UInt64 = 0

    /// Replaces the bookmark of the block in which a cell starts.
    @inline(__always)
    mutating func add(_ cell: Page.Cell) {
        guard cell.start > 0, cell.start < 8 * 128 else { return }
        let shift = (cell.start >> 7) &* 8
        bits = bits & ~(0xff &<< shift) | UInt64(0x80 | cell.start & 0x7f) &<< shift
    }

    @inline(__always)
    mutating func popLast() -> Int? {
        guard bits != 0 else { return nil }
        let block = (63 &- bits.leadingZeroBitCount) >> 3
        defer { bits &= ~(0xff &<< (8 &* block)) }
        return block << 7 | Int(bits &>> (8 &* block) & 0x7f)
    }
}
