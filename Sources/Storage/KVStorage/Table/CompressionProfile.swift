import KVBase

/// Says how unevenly the blocks of a value file compress.
///
/// Garbage is counted before compression. If a file mixes photos with text, a small share of its values can take nearly
/// all of its space.
struct CompressionProfile: Equatable, Sendable {
    private struct Class: Equatable {
        var rawBytes: UInt64 = 0
        var storedBytes: UInt64 = 0
    }

    private static let classCountMax = 8

    /// Class N has the blocks that shrank to between 1/2^N and half of that; the last also has all smaller ones.
    private var classes: [Class] = []

    init() {}

    var isEmpty: Bool { classes.isEmpty }

    mutating func add(rawBytes: Int, storedBytes: Int) {
        let halvings = Int.bitWidth - 1 - max(1, rawBytes / max(1, storedBytes)).leadingZeroBitCount
        let position = min(halvings, Self.classCountMax - 1)
        while classes.count <= position { classes.append(Class()) }
        classes[position].rawBytes += UInt64(rawBytes)
        classes[position].storedBytes += UInt64(storedBytes)
    }

    /// The share of the file that `rawShare` of its values take, if those are the values that compress worst.
    func storedShareMax(of rawShare: Double) -> Double {
        let total = classes.reduce(0) { $0 + Double($1.storedBytes) }
        guard total > 0 else { return rawShare }
        var (left, stored) = (rawShare * classes.reduce(0) { $0 + Double($1.rawBytes) }, 0.0)
        for one in classes where one.rawBytes > 0 {
            let taken = min(left, Double(one.rawBytes))
            (left, stored) = (left - taken, stored + Double(one.storedBytes) * taken / Double(one.rawBytes))
        }
        return min(1, max(rawShare, stored / total))
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        for one in classes {
            bytes.append(varint: one.rawBytes)
            bytes.append(varint: one.storedBytes)
        }
        return bytes
    }

    init(decoding reader: inout ByteReader) throws(DecodingError) {
        while !reader.isAtEnd, classes.count < Self.classCountMax {
            classes.append(Class(rawBytes: try reader.readVarint(), storedBytes: try reader.readVarint()))
        }
    }
}
