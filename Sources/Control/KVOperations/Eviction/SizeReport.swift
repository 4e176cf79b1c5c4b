package import KVBase
import KVNodeCore
package import KVShard

// The payloads of the calls about eviction (docs/formats/peer-call.md).

/// The sizes of the shards that a node leads, sent to the leader of group 0.
package struct SizeReport: Equatable, Sendable {
    /// The generation of the rules under which the sizes were measured.
    package var generation: UInt64
    package var sizes: [ShardSize]

    package init(generation: UInt64, sizes: [ShardSize]) { (self.generation, self.sizes) = (generation, sizes) }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var report = SizeReport(generation: try reader.readVarint(), sizes: [])
            while !reader.isAtEnd {
                let shard = ShardID(try reader.readVarint(as: UInt32.self))
                report.sizes.append(ShardSize(shard, try EvictionScope(&reader), try ScopeSize(&reader)))
            }
            return report
        }
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: generation)
        for item in sizes {
            bytes.append(varint: UInt64(item.shard.rawValue))
            bytes.append(item.scope, item.size)
        }
        return bytes
    }
}

/// The sizes of the scopes in the whole cluster; the answer to a `SizeReport`.
package struct SizeTotals: Equatable, Sendable {
    /// The generation of the current rules.
    package var generation: UInt64
    package var sizes: [EvictionScope: ScopeSize] = [:]

    package init(generation: UInt64) { self.generation = generation }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var totals = SizeTotals(generation: try reader.readVarint())
            while !reader.isAtEnd {
                let scope = try EvictionScope(&reader)
                totals.sizes[scope] = try ScopeSize(&reader)
            }
            return totals
        }
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: generation)
        for (scope, size) in sizes.ordered(by: { $0.key < $1.key }) { bytes.append(scope, size) }
        return bytes
    }
}

/// Asks the leader of group 0 to replace the rules, if they still have the generation `base`.
package struct RulesOrder: Equatable, Sendable {
    package var base: UInt64
    package var rules: EvictionRules

    package init(base: UInt64, rules: EvictionRules) { (self.base, self.rules) = (base, rules) }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            RulesOrder(base: try reader.readVarint(), rules: try EvictionRules(&reader))
        }
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: base)
        rules.encode(into: &bytes)
        return bytes
    }
}

extension ScopeSize {
    fileprivate init(_ reader: inout ByteReader) throws(DecodingError) {
        self.init(bytes: try reader.readVarint(), evictableBytes: try reader.readVarint())
    }
}

extension [UInt8] {
    fileprivate mutating func append(_ scope: EvictionScope, _ size: ScopeSize) {
        append(scope.rawValue)
        append(varints: size.bytes, size.evictableBytes)
    }
}
