/// The fields of a JSON object in a node's response, in the order of the type's `CodingKeys`.
///
/// Nodes do not use `JSONEncoder`, because it loses that order and leaves out nil instead of writing `null`.
package struct ResponseFields {
    /// The fields in order.
    ///
    /// Each value is a string, Boolean, integer, array, dictionary, KVAdminModel struct or nested `ResponseFields`.
    package private(set) var all: [(name: String, value: Any?)]

    package init(_ all: [(name: String, value: Any?)]) { self.all = all }

    /// Lists the fields of a struct whose `encode(to:)` is synthesized.
    package init(of report: some Encodable) {
        let collector = FieldCollector()
        // The collector never throws.
        try? report.encode(to: collector)
        all = collector.fields
        (report as? any CustomResponse)?.adjust(&self)
    }

    mutating func omit(_ name: String) { all.removeAll { $0.name == name } }

    mutating func omitNulls() { all.removeAll { $0.value == nil } }

    mutating func insert(_ name: String, _ value: Any, after previous: String) {
        all.insert((name, value), at: all.firstIndex { $0.name == previous }.map { $0 + 1 } ?? all.endIndex)
    }
}

/// A type that adjusts its fields before a node sends it as JSON.
protocol CustomResponse {
    func adjust(_ fields: inout ResponseFields)
}

/// A type whose JSON leaves out the fields that are nil.
protocol OmitsNulls: CustomResponse {}

extension OmitsNulls {
    func adjust(_ fields: inout ResponseFields) { fields.omitNulls() }
}

/// Records the fields of one struct, without descending into their values.
private final class FieldCollector: Encoder {
    var fields: [(name: String, value: Any?)] = []
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    func container<Key>(keyedBy _: Key.Type) -> KeyedEncodingContainer<Key> { .init(Container(collector: self)) }
    func unkeyedContainer() -> any UnkeyedEncodingContainer { unsupported() }
    func singleValueContainer() -> any SingleValueEncodingContainer { unsupported() }

    private struct Container<Key: CodingKey>: KeyedEncodingContainerProtocol {
        let collector: FieldCollector
        let codingPath: [any CodingKey] = []

        private func add(_ value: Any?, _ key: Key) { collector.fields.append((key.stringValue, value)) }

        func encode(_ value: some Encodable, forKey key: Key) { add(value, key) }
        func encodeNil(forKey key: Key) { add(nil, key) }
        func encodeIfPresent(_ value: (some Encodable)?, forKey key: Key) { add(value, key) }
        func encodeIfPresent(_ value: String?, forKey key: Key) { add(value, key) }
        func encodeIfPresent(_ value: Bool?, forKey key: Key) { add(value, key) }
        func encodeIfPresent(_ value: Int?, forKey key: Key) { add(value, key) }
        func encodeIfPresent(_ value: UInt64?, forKey key: Key) { add(value, key) }

        func nestedContainer<Nested>(keyedBy _: Nested.Type, forKey _: Key) -> KeyedEncodingContainer<Nested> {
            unsupported()
        }
        func nestedUnkeyedContainer(forKey _: Key) -> any UnkeyedEncodingContainer { unsupported() }
        func superEncoder() -> any Encoder { unsupported() }
        func superEncoder(forKey _: Key) -> any Encoder { unsupported() }
    }
}

private func unsupported() -> Never { preconditionFailure("a report must be a struct with a synthesized encoding") }
