/// A key that holds a hash: fields with values.
///
/// An absent key counts as an empty hash. If the key holds another type, calls throw an error whose `isWrongType` is
/// true.
public struct HashKey: Sendable {
    let target: CollectionKey

    /// The number of fields.
    public func count() async throws(ClientError) -> Int { try await target.read("HLEN").count() }

    /// The value of a field; nil if there is no such field.
    public func get(_ field: some BytesConvertible) async throws(ClientError) -> [UInt8]? {
        try await target.read("HGET", [field.storedBytes]).optionalBytes()
    }

    /// All fields with their values.
    ///
    /// One reply has at most 576 MiB and 500,000 fields; read larger hashes with `KVClient.page`.
    public func all() async throws(ClientError) -> [[UInt8]: [UInt8]] {
        var fields: [[UInt8]: [UInt8]] = [:]
        for (field, value) in try await target.read("HGETALL").pairs() { fields[try field.bytes()] = try value.bytes() }
        return fields
    }

    /// Sets a field, and removes its expiry; returns whether the field is new.
    @discardableResult
    public func set(_ field: some BytesConvertible, to value: some BytesConvertible) async throws(ClientError) -> Bool {
        try await target.write("HSET", [field.storedBytes, value.storedBytes]).count() > 0
    }

    /// Sets several fields atomically; returns how many of them are new.
    @discardableResult
    public func set(
        _ fields: [some BytesConvertible & Hashable: some BytesConvertible]
    ) async throws(ClientError) -> Int {
        try await target.write("HSET", elements: fields.flatMap { [$0.key.storedBytes, $0.value.storedBytes] })
    }

    /// Removes fields; returns how many of them existed.
    @discardableResult
    public func remove(_ fields: [some BytesConvertible]) async throws(ClientError) -> Int {
        try await target.write("HDEL", elements: fields.map(\.storedBytes))
    }

    /// Adds to the integer in a field, which counts as 0 if it is absent; returns the sum.
    @discardableResult
    public func increment(_ field: some BytesConvertible, by amount: Int64 = 1) async throws(ClientError) -> Int64 {
        try await target.write("HINCRBY", [field.storedBytes, amount.argument]).integer()
    }

    /// Sets a field to expire after `timeToLive`, and returns whether the field exists.
    ///
    /// `timeToLive` must be at least one millisecond.
    @discardableResult
    public func expire(_ field: some BytesConvertible, after timeToLive: Duration) async throws(ClientError) -> Bool {
        guard timeToLive.milliseconds > 0 else { throw .timeToLiveTooShort(timeToLive) }
        let arguments = [timeToLive.milliseconds.argument, "FIELDS".storedBytes, 1.argument, field.storedBytes]
        return try await target.write("HPEXPIRE", arguments).only().integer() > 0
    }
}

extension KVClient {
    /// A handle for the hash at this key; creating it sends no request.
    public func hash(_ key: some BytesConvertible) -> HashKey {
        HashKey(target: CollectionKey(client: self, key: key.storedBytes))
    }
}
