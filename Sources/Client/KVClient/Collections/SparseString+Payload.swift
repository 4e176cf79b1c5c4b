import KVBase

// A compressed string in Redis's DUMP format:
//
//   payload     00 · c3 · 80 u32 compressed length · 80 u32 length (both big-endian) · steps · u16 version 6 · CRC64
//   literals    u8 count - 1 · 1 to 32 bytes
//   repetition  e0 · u8 count - 9 · 00, which repeats the last byte 9 to 264 times

extension SparseString {
    private static let headBytes = 12
    private static let literalsMax = 32
    private static let repetitions = 9...264

    /// About the size of `payload`.
    package var transferBytes: Int { byteCount + byteCount / Self.literalsMax + length / 88 + 16 * pieces.count + 64 }

    /// The payload for RESTORE, in which 88 zeros take one byte.
    var payload: [UInt8] {
        var (out, end) = ([UInt8](repeating: 0, count: Self.headBytes), 0)
        out.reserveCapacity(transferBytes)
        for piece in pieces {
            Self.append(zeros: piece.offset - end, to: &out)
            Self.append(literals: piece.bytes, to: &out)
            end = piece.end
        }
        Self.append(zeros: length - end, to: &out)
        var head: [UInt8] = [0, 0xc3]
        for count in [out.count - Self.headBytes, length] {
            head.append(0x80)
            head.append(littleEndian: UInt32(count).byteSwapped)
        }
        out.replaceSubrange(..<Self.headBytes, with: head)
        out.append(littleEndian: UInt16(6))
        let checksum = CRC64.of(out[...])
        out.append(littleEndian: checksum)
        return out
    }

    private static func append(literals bytes: [UInt8], to out: inout [UInt8]) {
        for start in stride(from: 0, to: bytes.count, by: literalsMax) {
            let end = min(bytes.count, start + literalsMax)
            out.append(UInt8(end - start - 1))
            out += bytes[start..<end]
        }
    }

    private static func append(zeros count: Int, to out: inout [UInt8]) {
        guard count > 0 else { return }
        append(literals: [0], to: &out)
        var rest = count - 1
        while rest >= repetitions.lowerBound {
            let step = min(rest, repetitions.upperBound)
            out.append(0xe0)
            out.append(UInt8(step - repetitions.lowerBound))
            out.append(0)
            rest -= step
        }
        append(literals: [UInt8](repeating: 0, count: rest), to: &out)
    }
}
