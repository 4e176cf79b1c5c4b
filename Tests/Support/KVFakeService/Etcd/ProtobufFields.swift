import KVBase

/// A protobuf message without a schema, for comparing expected responses with encoded ones.
package struct ProtobufFields: Equatable, Sendable, CustomStringConvertible {
    private enum Value: Equatable {
        case number(Int64)
        case bytes([UInt8])
        case message(ProtobufFields)
    }

    private var fields: [Int: [Value]] = [:]

    package init() {}

    /// Parses the outermost message; a malformed one gets the field 0, which no valid message has.
    package init(_ bytes: [UInt8]) {
        do {
            try bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                while !reader.isAtEnd {
                    let tag = try reader.readVarint()
                    let value: Value =
                        tag & 7 == 0
                        ? .number(Int64(bitPattern: try reader.readVarint()))
                        : .bytes(Array(try reader.readLengthPrefixed()))
                    fields[tag & 5 == 0 ? Int(tag >> 3) : 0, default: []].append(value)
                }
            }
        } catch { fields[0] = [.bytes(bytes)] }
    }

    package func with(_ field: Int, _ number: Int64) -> Self { setting(field, number == 0 ? [] : [.number(number)]) }
    package func with(_ field: Int, _ flag: Bool) -> Self { with(field, flag ? 1 : 0) }
    package func with(_ field: Int, _ messages: [Self]) -> Self { setting(field, messages.map(Value.message)) }

    package func with(_ field: Int, strings: [[UInt8]]) -> Self {
        setting(field, strings.filter { !$0.isEmpty }.map(Value.bytes))
    }

    private func setting(_ field: Int, _ values: [Value]) -> Self {
        var changed = self
        changed.fields[field] = values.isEmpty ? nil : values
        return changed
    }

    package func number(_ field: Int) -> Int64 {
        if case .number(let number) = fields[field]?.last { number } else { 0 }
    }

    package func strings(_ field: Int) -> [[UInt8]] {
        fields[field, default: []].compactMap { if case .bytes(let bytes) = $0 { bytes } else { nil } }
    }

    package func messages(_ field: Int) -> [Self] { strings(field).map(Self.init) }

    /// Whether a parsed message has exactly these fields, at all depths.
    package func matches(_ parsed: Self) -> Bool {
        fields.count == parsed.fields.count
            && fields.allSatisfy { field, values in
                values.elementsEqual(parsed.fields[field] ?? []) { expected, found in
                    guard case .message(let inner) = expected, case .bytes(let bytes) = found else {
                        return expected == found
                    }
                    return inner.matches(Self(bytes))
                }
            }
    }

    package var description: String {
        let texts = fields.keys.ordered().flatMap { field in fields[field, default: []].map { "\(field): \($0)" } }
        return "{\(texts.joined(separator: ", "))}"
    }
}
