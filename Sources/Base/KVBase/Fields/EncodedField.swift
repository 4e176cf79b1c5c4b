/// A value that commands, rows and calls all encode in the same way.
///
/// | type | encoding |
/// |---|---|
/// | `UInt8`, `Bool` | one byte |
/// | other integers; epochs; ids of nodes, replicas, groups and shards | varint |
/// | `Incarnation`, `ClusterID` | one or two little-endian words of 64 bits |
/// | `String` | varint length · UTF-8 |
/// | array | varint count · elements |
/// | dictionary with ids as keys | varint count · keys and values, by ascending key |
///
/// Each field costs an existential call, so hot paths call `append(varint:)` and its siblings directly.
package protocol EncodedField {
    func write(to bytes: inout [UInt8])
}

extension [UInt8] {
    package init(fields: any EncodedField...) {
        self.init()
        for field in fields { field.write(to: &self) }
    }

    package mutating func append(fields: any EncodedField...) {
        for field in fields { field.write(to: &self) }
    }

    /// Appends the number of entries, and then each key with its value, by ascending key.
    package mutating func append<ID: EncodedField & Comparable & RawRepresentable, Value>(
        table: [ID: Value],
        _ write: (inout [UInt8], Value) -> Void
    ) {
        append(list: table.ordered { $0.key < $1.key }) { bytes, entry in
            entry.key.write(to: &bytes)
            write(&bytes, entry.value)
        }
    }
}

extension EncodedField where Self: BinaryInteger {
    package func write(to bytes: inout [UInt8]) { bytes.append(varint: UInt64(self)) }
}

extension EncodedField where Self: RawRepresentable, RawValue: EncodedField {
    package func write(to bytes: inout [UInt8]) { rawValue.write(to: &bytes) }
}

extension Int: EncodedField {}
extension UInt32: EncodedField {}
extension UInt64: EncodedField {}
extension NodeID: EncodedField {}
extension ReplicaID: EncodedField {}
extension GroupID: EncodedField {}
extension ShardID: EncodedField {}
extension Epoch: EncodedField {}

extension UInt8: EncodedField {
    package func write(to bytes: inout [UInt8]) { bytes.append(self) }
}

extension Bool: EncodedField {
    package func write(to bytes: inout [UInt8]) { bytes.append(self ? 1 : 0) }
}

extension String: EncodedField {
    package func write(to bytes: inout [UInt8]) { bytes.append(text: self) }
}

extension Incarnation: EncodedField {
    package func write(to bytes: inout [UInt8]) { bytes.append(littleEndian: rawValue) }
}

extension ClusterID: EncodedField {
    package func write(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: high)
        bytes.append(littleEndian: low)
    }
}

extension Array: EncodedField where Element: EncodedField {
    package func write(to bytes: inout [UInt8]) {
        // Both branches write the same bytes, but the first copies them in one piece.
        if Element.self == UInt8.self, let raw = self as? [UInt8] {
            bytes.append(lengthPrefixed: raw)
        } else {
            bytes.append(list: self) { $1.write(to: &$0) }
        }
    }
}

extension Dictionary: EncodedField where Key: EncodedField & Comparable & RawRepresentable, Value: EncodedField {
    package func write(to bytes: inout [UInt8]) { bytes.append(table: self) { $1.write(to: &$0) } }
}
