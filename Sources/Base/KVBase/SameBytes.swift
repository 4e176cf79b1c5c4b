extension UnsafeRawBufferPointer {
    /// Like `elementsEqual`, but compares eight bytes at a time.
    ///
    /// It starts at the end, because keys and members often share a prefix.
    @inlinable @inline(__always)
    package func hasSameBytes(as other: UnsafeRawBufferPointer) -> Bool {
        guard count == other.count else { return false }
        @inline(__always)
        func isSame<Word: BitwiseCopyable & Equatable>(_ word: Word.Type, at offset: Int) -> Bool {
            loadUnaligned(fromByteOffset: offset, as: word) == other.loadUnaligned(fromByteOffset: offset, as: word)
        }
        guard count >= 8 else {
            if count >= 4 { return isSame(UInt32.self, at: count &- 4) && isSame(UInt32.self, at: 0) }
            if count >= 2 { return isSame(UInt16.self, at: count &- 2) && isSame(UInt16.self, at: 0) }
            return count == 0 || self[0] == other[0]
        }
        var offset = count &- 8
        while offset > 0 {
            guard isSame(UInt64.self, at: offset) else { return false }
            offset &-= 8
        }
        return isSame(UInt64.self, at: 0)
    }
}
