package import KVBase

/// The cluster's eviction rules, as group 0 stores them.
///
/// See docs/formats/controller.md.
package struct EvictionSetting: Sendable, Equatable {
    /// The version number of the rules, which increases with every change; 0 if they were never set.
    package internal(set) var generation: UInt64 = 0
    package internal(set) var rules = EvictionRules()

    package init() {}

    /// The setting encoded as group 0's row named `eviction`; nil if the rules were never set.
    package var encoded: [UInt8]? {
        guard generation > 0 else { return nil }
        var row = [UInt8](fields: ControllerFormat.evictionVersion, generation)
        rules.encode(into: &row)
        return row
    }
}

extension ControllerState {
    /// Replaces the eviction rules.
    ///
    /// The caller derives `generation` from its clock, so that a recovery of group 0 does not make generations repeat.
    mutating func setEviction(_ rules: EvictionRules, generation: UInt64) -> Outcome {
        guard featureLevel >= FeatureLevel.installations else {
            return .refused("eviction requires feature level 9, and the cluster has \(featureLevel): upgrade all nodes")
        }
        guard generation > eviction.generation, generation < .max else {
            return .refused("the eviction rules have changed meanwhile")
        }
        (eviction.generation, eviction.rules) = (generation, rules)
        return .applied
    }

    /// Decodes the bytes of `EvictionSetting.encoded`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package mutating func takeEviction(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        let version = try reader.readByte()
        guard version == ControllerFormat.evictionVersion else {
            throw .invalid(offset: 0, what: "version \(version) of the eviction rules")
        }
        let (generation, rules) = (try reader.readVarint(), try EvictionRules(&reader))
        try reader.expectEnd()
        guard generation > 0, generation < .max else { throw .invalid(offset: 1, what: "generation \(generation)") }
        (eviction.generation, eviction.rules) = (generation, rules)
    }
}
