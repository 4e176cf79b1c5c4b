/// Sends commands on one key for `HashKey`, `ListKey`, `SetKey` and `SortedSetKey`.
struct CollectionKey: Sendable {
    let client: KVClient
    let key: [UInt8]

    func read(_ name: String, _ arguments: [[UInt8]] = []) async throws(ClientError) -> CollectionReply {
        CollectionReply(name, try await client.execute([name.storedBytes, key] + arguments, .read, key: key))
    }

    func write(_ name: String, _ arguments: [[UInt8]]) async throws(ClientError) -> CollectionReply {
        CollectionReply(name, try await client.write([name.storedBytes, key] + arguments, key: key))
    }

    /// Sends a write and returns the count in its reply; returns 0 without sending if `elements` is empty.
    func write(_ name: String, elements: [[UInt8]]) async throws(ClientError) -> Int {
        elements.isEmpty ? 0 : try await write(name, elements).count()
    }
}

/// A reply, with accessors that throw if it does not have the expected type.
struct CollectionReply {
    private let command: String
    private let value: RESPValue

    init(_ command: String, _ value: RESPValue) {
        self.command = command
        self.value = value
    }

    var isNull: Bool { value == .null }

    func integer() throws(ClientError) -> Int64 {
        guard case .integer(let number) = value else { throw unexpected }
        return number
    }

    func count() throws(ClientError) -> Int { Int(clamping: try integer()) }

    func bytes() throws(ClientError) -> [UInt8] {
        guard let bytes = value.bytes else { throw unexpected }
        return bytes
    }

    func optionalBytes() throws(ClientError) -> [UInt8]? { isNull ? nil : try bytes() }

    func score() throws(ClientError) -> Double {
        guard let score = Double(String(decoding: try bytes(), as: UTF8.self)) else { throw unexpected }
        return score
    }

    /// The elements of an array reply; empty for a null reply.
    func elements() throws(ClientError) -> [CollectionReply] {
        guard !isNull else { return [] }
        guard case .array(let values) = value else { throw unexpected }
        return values.map { CollectionReply(command, $0) }
    }

    func members() throws(ClientError) -> [[UInt8]] {
        try elements().map { (element) throws(ClientError) in try element.bytes() }
    }

    /// The elements of a flat array, two at a time.
    func pairs() throws(ClientError) -> [(CollectionReply, CollectionReply)] {
        let flat = try elements()
        guard flat.count.isMultiple(of: 2) else { throw unexpected }
        return stride(from: 0, to: flat.count, by: 2).map { (flat[$0], flat[$0 + 1]) }
    }

    /// The only element of an array.
    func only() throws(ClientError) -> CollectionReply {
        let all = try elements()
        guard all.count == 1 else { throw unexpected }
        return all[0]
    }

    private var unexpected: ClientError { KVClient.unexpected(command, value) }
}

extension LosslessStringConvertible {
    var argument: [UInt8] { Array(description.utf8) }
}
