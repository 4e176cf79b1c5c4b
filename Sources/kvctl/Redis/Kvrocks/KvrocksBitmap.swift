import KVBase
import KVClient

/// Reads a bitmap of Kvrocks, which is a type of its own there.
///
/// GET refuses a bitmap of over 16 MiB by default, and GETRANGE refuses all. BITPOS then finds the stored segments,
/// and BITFIELD_RO reads them.
struct KvrocksBitmap {
    private static let segmentBytes = 1_024

    let value: KvrocksValue

    /// Returns nil if the key is gone.
    func read() throws -> [UInt8]? {
        do { return try value.ask("GET").bytes } catch is KvrocksValue.Unreadable { return try readSegments() }
    }

    private func readSegments() throws -> [UInt8] {
        let length = Int(try value.number(value.ask("OBJECT DUMP")[field: "size"]))
        guard (0...Limits.stringBytesMax).contains(length) else { throw value.tooLarge }
        var (bitmap, next) = ([UInt8](repeating: 0, count: length), 0)
        var isMirrored: Bool?
        while next < length, case let bit = Int(try value.number(value.ask("BITPOS", "1 \(next)"))), bit >= 0 {
            guard (next..<length).contains(bit / 8) else { throw KvrocksValue.Unreadable(reason: LeftOut.keptChanging) }
            let start = bit / 8 / Self.segmentBytes * Self.segmentBytes
            next = min(length, start + Self.segmentBytes)
            let offsets = Array(stride(from: start, to: next, by: 8))
            let words = try value.ask("BITFIELD_RO", offsets.map { "GET i64 \(8 * $0)" }.joined(separator: " "))
                .elements
            for (offset, reply) in zip(offsets, try value.required(words.count == offsets.count ? words : nil)) {
                let word = try value.number(reply)
                guard word != 0 else { continue }
                for place in offset..<min(length, offset + 8) {
                    let byte = UInt8(truncatingIfNeeded: word >> (56 - 8 * (place - offset)))
                    if isMirrored == nil { isMirrored = try mirrors(byte, at: place) }
                    bitmap[place] = isMirrored == true ? Self.mirrored[Int(byte)] : byte
                }
            }
        }
        return bitmap
    }

    /// Whether BITFIELD_RO reverses the bits of a byte compared with GETBIT, as 2.14 does; nil if this byte cannot tell.
    private func mirrors(_ byte: UInt8, at offset: Int) throws -> Bool? {
        let own = byte & ~Self.mirrored[Int(byte)]
        guard own != 0 else { return nil }
        return try value.number(value.ask("GETBIT", "\(8 * offset + own.leadingZeroBitCount)")) == 0
    }

    private static let mirrored: [UInt8] = (0...UInt8.max).map { byte in
        (0..<8).reduce(0) { (result: UInt8, place: UInt8) in result << 1 | (byte >> place) & 1 }
    }
}
