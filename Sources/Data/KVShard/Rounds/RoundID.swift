package import KVBase

/// Names one of the coordinator's rounds; a later round has a higher id.
package struct RoundID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number that a coordinator gets from `begin`; no two coordinators get the same one.
    package var generation: UInt64
    /// A number that rises within the generation; it is even if the round has a sequence.
    package var counter: UInt64

    package init(generation: UInt64 = 0, counter: UInt64 = 0) {
        (self.generation, self.counter) = (generation, counter)
    }

    init(_ reader: inout ByteReader) throws(DecodingError) {
        (generation, counter) = (try reader.readVarint(), try reader.readVarint())
    }

    /// Whether listings must wait for the round, because its writes have an order.
    ///
    /// Earlier releases use every number, so listings may also wait for some of their rounds.
    package var hasSequence: Bool { counter.isMultiple(of: 2) }

    package func next(withSequence: Bool) -> RoundID {
        RoundID(generation: generation, counter: counter + (hasSequence == withSequence ? 2 : 1))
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
