/// Tells a tablet which values it may move into value files, and how much of each must stay in the table.
package struct RowValues: Sendable {
    /// Takes a row's key and value with their lengths, and returns the length of the value's *head*.
    ///
    /// The head stays in the table, and must include all that `RowExpiry` reads. If the result is negative, the whole
    /// value stays.
    package typealias Reader = @convention(c) (UnsafeRawPointer, Int, UnsafeRawPointer, Int) -> Int

    private let piecePrefix: UInt8?
    private let read: Reader

    /// Creates a rule.
    ///
    /// A key that starts with `piecePrefix` names a piece of a longer value, and ends with that piece's number as a
    /// u64. Such pieces are usually read together, so they share larger blocks.
    package init(piecePrefix: UInt8? = nil, read: Reader) {
        self.piecePrefix = piecePrefix
        self.read = read
    }

    /// The length of the value's head; nil if the whole value stays in the table.
    func headLength(_ key: ByteView, _ value: ByteView) -> Int? {
        let length = read(key.base, key.count, value.base, value.count)
        return length >= 0 && length < value.count ? length : nil
    }

    /// Whether both keys name pieces of the same value.
    func arePieces(_ key: ByteView, _ other: ByteView) -> Bool {
        key.count > 8 && key.count == other.count && key.buffer[0] == piecePrefix
            && sharedPrefix(key, other) >= key.count - 8
    }
}
