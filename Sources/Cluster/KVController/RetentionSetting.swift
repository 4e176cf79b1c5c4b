package import KVBase

/// The limits on how much change history the cluster keeps.
///
/// See docs/formats/controller.md.
package struct RetentionSetting: Sendable, Equatable {
    /// The maximum for both limits; higher values would cause an overflow when the history is trimmed.
    package static let limitMax: UInt64 = 1 << 60

    /// The version number of this setting, or 0 if retention was never set.
    ///
    /// It increases with every change, so that shards can detect a leader whose setting is outdated.
    package internal(set) var generation: UInt64 = 0
    /// How long changes are kept.
    ///
    /// If the history is turned off, both this limit and the `bytes` limit are 0.
    package internal(set) var milliseconds: UInt64 = 0
    package internal(set) var bytes: UInt64 = 0

    package init() {}

    package var isOn: Bool { milliseconds > 0 }

    /// The setting encoded as group 0's row named `changes`; nil if retention was never set.
    package var encoded: [UInt8]? {
        guard generation > 0 else { return nil }
        return [UInt8](fields: ControllerFormat.changesVersion, generation, milliseconds, bytes)
    }
}

extension ControllerState {
    /// Sets the retention limits, and increases the setting's generation number.
    ///
    /// The new generation is at least the given timestamp. Generations therefore keep increasing even if a recovery of
    /// group 0 loses the most recent settings.
    mutating func setRetention(milliseconds: UInt64, bytes: UInt64, at time: UInt64) -> Outcome {
        guard featureLevel >= FeatureLevel.changes else {
            return .refused(
                "the change stream requires feature level 6, and the cluster has \(featureLevel): upgrade all nodes"
            )
        }
        guard (milliseconds == 0) == (bytes == 0), max(milliseconds, bytes, time) <= RetentionSetting.limitMax else {
            return .refused("a retention of \(milliseconds) ms and \(bytes) bytes is not possible")
        }
        retention.generation = max(retention.generation + 1, time)
        (retention.milliseconds, retention.bytes) = (milliseconds, bytes)
        return .applied
    }

    /// Decodes the bytes of `RetentionSetting.encoded`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package mutating func takeRetention(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        let version = try reader.readByte()
        guard version == ControllerFormat.changesVersion else {
            throw .invalid(offset: 0, what: "version \(version) of the retention")
        }
        var read = RetentionSetting()
        read.generation = try reader.readVarint()
        (read.milliseconds, read.bytes) = (try reader.readVarint(), try reader.readVarint())
        try reader.expectEnd()
        guard read.generation > 0, max(read.generation / 2, read.milliseconds, read.bytes) <= RetentionSetting.limitMax
        else { throw .invalid(offset: 1, what: "a retention beyond its limits") }
        retention = read
    }
}
