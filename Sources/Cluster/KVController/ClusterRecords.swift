package import KVBase

/// Small named values that group 0 stores for other modules, without interpreting them.
///
/// See docs/formats/controller.md.
package struct ClusterRecords: Sendable, Equatable {
    package struct Record: Sendable, Equatable {
        /// The number of changes so far; 0 if the record was never set.
        package var version: UInt64 = 0
        package var bytes: [UInt8] = []
    }

    package private(set) var all: [String: Record] = [:]

    package init() {}

    package subscript(name: String) -> Record { all[name] ?? Record() }

    /// The records encoded as group 0's row named `records`; nil if none was ever set.
    package var encoded: [UInt8]? {
        guard !all.isEmpty else { return nil }
        var row = [ControllerFormat.recordsVersion]
        row.append(list: all.ordered { $0.key < $1.key }) {
            $0.append(fields: $1.key, $1.value.version, $1.value.bytes)
        }
        return row
    }

    /// Decodes the bytes of `encoded`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package init(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        let (format, count) = (try reader.readByte(), try reader.readVarint())
        guard format == ControllerFormat.recordsVersion, (1...UInt64(ControllerFormat.recordsMax)).contains(count)
        else { throw .invalid(offset: 0, what: "version \(format) of the records, or their number \(count)") }
        for _ in 0..<count {
            let (name, version, bytes) = try reader.readRecord()
            guard version > 0, all.keys.allSatisfy({ $0 < name }) else {
                throw .invalid(offset: 1, what: "the order or the version of record '\(name)'")
            }
            all[name] = Record(version: version, bytes: bytes)
        }
        try reader.expectEnd()
    }

    /// Replaces a record if it still has the version `base`.
    mutating func set(_ name: String, to bytes: [UInt8], base: UInt64) -> ControllerState.Outcome {
        guard base == self[name].version, base < .max else { return .refused("'\(name)' has changed meanwhile") }
        guard all[name] != nil || all.count < ControllerFormat.recordsMax else {
            return .refused("group 0 already has \(all.count) records")
        }
        all[name] = Record(version: base + 1, bytes: bytes)
        return .applied
    }
}

extension ControllerState {
    mutating func setRecord(_ name: String, to bytes: [UInt8], base: UInt64) -> Outcome {
        guard featureLevel >= FeatureLevel.operations else {
            return .refused(
                "'\(name)' requires feature level 10, and the cluster has \(featureLevel): upgrade all nodes"
            )
        }
        return records.set(name, to: bytes, base: base)
    }

    /// Decodes the bytes of `ClusterRecords.encoded`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package mutating func takeRecords(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        records = try ClusterRecords(row)
    }
}

extension ByteReader {
    mutating func readRecord() throws(DecodingError) -> (name: String, version: UInt64, bytes: [UInt8]) {
        let (name, version, bytes) = (try readLengthPrefixed(), try readVarint(), try readLengthPrefixed())
        guard (1...ControllerFormat.textBytesMax).contains(name.count), name.allSatisfy({ $0 < 0x80 }),
            bytes.count <= ControllerFormat.recordBytesMax
        else { throw .invalid(offset: 0, what: "the name of a record, or its size of \(bytes.count) bytes") }
        return (String(decoding: name, as: UTF8.self), version, Array(bytes))
    }
}
