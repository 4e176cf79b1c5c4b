package import KVBase

/// Names one of the coordinator's rounds; a later round has a higher id.
package struct RoundID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number that a coordinator gets from `begin`; no two coordinators get the same one.
    package var generation: UInt64
    /// The round's position in its generation, from 1.
    package var counter: UInt64

    package init(generation: UInt64 = 0, counter: UInt64 = 0) {
        (self.generation, self.counter) = (generation, counter)
    }

    init(_ reader: inout ByteReader) throws(DecodingError) {
        (generation, counter) = (try reader.readVarint(), try reader.readVarint())
    }

    func append(to bytes: inout [UInt8]) {
        bytes.append(varint: generation)
        bytes.append(varint: counter)
    }

    package static func < (a: Self, b: Self) -> Bool { (a.generation, a.counter) < (b.generation, b.counter) }

    package var description: String { "\(generation).\(counter)" }
}

extension ShardID {
    /// The shard that records the coordinator's decisions.
    package static var ofCoordinator: ShardID { ShardID(0) }
}
