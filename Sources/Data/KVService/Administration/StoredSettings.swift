package import KVBase

/// The settings that `kvctl config set --persist` stores for the whole cluster, in a record of group 0.
///
/// Names and values are text, so that a node can preserve settings that only a newer release knows. See
/// docs/formats/cluster-state.md.
package struct StoredSettings: Sendable, Equatable {
    private struct Entry: Sendable, Equatable {
        var value: String
        /// How often the setting was stored, so that nodes notice if it is stored again with the same value.
        var changeCount: UInt64
    }

    package static let recordName = "settings"
    private static let version: UInt8 = 1

    private var entries: [String: Entry] = [:]

    package init() {}

    /// The values by name, in the syntax of a command line.
    package var values: [String: String] { entries.mapValues(\.value) }

    /// Stores a value, or removes the setting if `value` is nil.
    package mutating func set(_ name: String, to value: String?) {
        entries[name] = value.map { Entry(value: $0, changeCount: (entries[name]?.changeCount ?? 0) &+ 1) }
    }

    /// The names of the settings that were stored or removed since `earlier`.
    package func names(changedSince earlier: StoredSettings) -> Set<String> {
        Set(entries.keys).union(earlier.entries.keys).filter { entries[$0] != earlier.entries[$0] }
    }

    /// The record's bytes, which are empty if nothing is stored.
    package var encoded: [UInt8] {
        guard !entries.isEmpty else { return [] }
        var bytes = [Self.version]
        for (name, entry) in entries.ordered(by: { $0.key < $1.key }) {
            bytes.append(lengthPrefixed: Array(name.utf8))
            bytes.append(lengthPrefixed: Array(entry.value.utf8))
            bytes.append(varint: entry.changeCount)
        }
        return bytes
    }

    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package init(decoding bytes: [UInt8]) throws(DecodingError) {
        guard let version = bytes.first else { return }
        guard version == Self.version else { throw .invalid(offset: 0, what: "stored settings of version \(version)") }
        entries = try bytes.withUnsafeBufferPointer { buffer throws(DecodingError) in
            var reader = ByteReader(UnsafeRawBufferPointer(buffer), at: 1)
            var entries: [String: Entry] = [:]
            while !reader.isAtEnd {
                let name = String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
                let value = String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
                entries[name] = Entry(value: value, changeCount: try reader.readVarint())
            }
            return entries
        }
    }
}
