package import KVEnvironment

extension File {
    /// Reads into the rest of `buffer`, whose first byte belongs at `offset`, until it is full or the file ends.
    ///
    /// `count` is the number of bytes in the buffer. It stays correct if a read fails.
    package func fill(_ buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, count: inout Int) throws(FileError) {
        while count < buffer.count {
            let more = try read(into: .init(rebasing: buffer[count...]), at: offset + UInt64(count))
            guard more > 0 else { return }
            count += more
        }
    }
}

extension [UInt8] {
    /// The little-endian number at `offset`, which the caller has checked to be within bounds.
    package func number<Number: FixedWidthInteger>(_ type: Number.Type, at offset: Int) -> Number {
        self[offset..<offset + MemoryLayout<Number>.size].reversed().reduce(0) { $0 << 8 | Number($1) }
    }
}
