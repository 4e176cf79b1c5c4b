import KVBase
package import KVEnvironment

package struct ChunkDiagnosis: Sendable {
    /// The chunk's expected offset in the file.
    package var offset: UInt64
    /// The stored and the computed checksum; nil if the chunk's length exceeds its block.
    package var checksums: (stored: UInt32, found: UInt32)?
    /// The offset of the next chunk that begins a record, if any.
    package var resumesAt: UInt64?
    /// The file offset of the damaged byte, if a single flipped bit explains the damage.
    package var flippedByte: UInt64?
    /// The flipped bit within `flippedByte`; 0 is the least significant bit.
    package var flippedBit: Int?
}

extension LogInspection {
    /// Diagnoses the chunk at `offset` of log file `number`.
    package static func diagnose(
        _ fileSystem: any FileSystem,
        path: String,
        number: UInt32,
        offset: UInt64
    ) throws(FileError) -> ChunkDiagnosis {
        var result = ChunkDiagnosis(offset: offset)
        let file = try fileSystem.open(path, .read)
        defer { file.close() }
        let reader = try LogSegmentReader(file, number: number)
        // The header that stores the file's start position may be damaged. Use a huge start position, which disables
        // the check of each chunk's durable position.
        reader.start = 1 << 62
        result.resumesAt = try reader.resume(from: offset + 1)
        let blockEnd = (offset / UInt64(LogFormat.blockBytes) + 1) * UInt64(LogFormat.blockBytes)
        var chunk = [UInt8](repeating: 0, count: Int(blockEnd - offset))
        var count = 0
        try chunk.withUnsafeMutableBufferPointer { (bytes) throws(FileError) in
            try file.fill(UnsafeMutableRawBufferPointer(bytes), at: offset, count: &count)
        }
        chunk.removeLast(chunk.count - count)
        guard count >= LogFormat.chunkHeaderBytes else { return result }
        result.checksums = checksums(chunk)
        if let bit = flippedBit(chunk, number: number) {
            result.flippedByte = offset + UInt64(bit / 8)
            result.flippedBit = bit % 8
        }
        return result
    }

    /// Finds a bit whose flipping makes `chunk` valid.
    private static func flippedBit(_ chunk: [UInt8], number: UInt32) -> Int? {
        // A flip in the length field changes the checksummed range, so try each length bit. A flip elsewhere can be
        // located from the CRC.
        let lengthBits = (0..<16).map { LogFormat.lengthOffset * 8 + $0 }
        for bit in lengthBits where holds(flipping(chunk, bit), number) { return bit }
        guard let (stored, found) = checksums(chunk) else { return nil }
        let difference = stored ^ found
        if difference.nonzeroBitCount == 1 {
            let bit = difference.trailingZeroBitCount
            return holds(flipping(chunk, bit), number) ? bit : nil
        }
        let checked = LogFormat.chunkHeaderBytes - LogFormat.lengthOffset + length(chunk)
        guard let flipped = CRC32C.flippedBit(count: checked, difference: difference) else { return nil }
        let bit = flipped + LogFormat.lengthOffset * 8
        return holds(flipping(chunk, bit), number) ? bit : nil
    }

    private static func flipping(_ bytes: [UInt8], _ bit: Int) -> [UInt8] {
        var copy = bytes
        copy[bit / 8] ^= 1 << UInt8(bit % 8)
        return copy
    }

    private static func length(_ chunk: [UInt8]) -> Int { Int(chunk.number(UInt16.self, at: LogFormat.lengthOffset)) }

    private static func checksums(_ chunk: [UInt8]) -> (stored: UInt32, found: UInt32)? {
        let end = LogFormat.chunkHeaderBytes + length(chunk)
        guard end <= chunk.count else { return nil }
        return (
            chunk.number(UInt32.self, at: LogFormat.checksumOffset),
            CRC32C.checksum(Array(chunk[LogFormat.lengthOffset..<end]))
        )
    }

    /// Whether the bytes begin with a valid chunk of file `number`.
    private static func holds(_ chunk: [UInt8], _ number: UInt32) -> Bool {
        guard let (stored, found) = checksums(chunk), stored == found else { return false }
        let position = LogFormat.Position(rawValue: chunk[LogFormat.positionOffset])
        guard let position, position != .zeroed else { return false }
        return chunk[LogFormat.flagsOffset] == 0
            && (number == 0 || chunk.number(UInt32.self, at: LogFormat.numberOffset) == number)
    }
}
