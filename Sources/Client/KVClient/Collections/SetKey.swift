/// A key that holds a set of distinct members.
///
/// An absent key counts as an empty set. If the key holds another type, calls throw an error whose `isWrongType` is
/// true.
public struct SetKey: Sendable {
    let target: CollectionKey

    /// The number of members.
    public func count() async throws(ClientError) -> Int { try await target.read("SCARD").count() }

    /// Whether the set contains `member`.
    public func contains(_ member: some BytesConvertible) async throws(ClientError) -> Bool {
        try await target.read("SISMEMBER", [member.storedBytes]).count() > 0
    }

    /// All members.
    ///
    /// One reply has at most 576 MiB and a million members; read larger sets with `KVClient.page`.
    public func all() async throws(ClientError) -> Set<[UInt8]> { Set(try await target.read("SMEMBERS").members()) }

    /// Adds members; returns how many of them are new.
    @discardableResult
    public func add(_ members: [some BytesConvertible]) async throws(ClientError) -> Int {
        try await target.write("SADD", elements: members.map(\.storedBytes))
    }

    /// Removes members; returns how many of them existed.
    @discardableResult
    public func remove(_ members: [some BytesConvertible]) async throws(ClientError) -> Int {
        try await target.write("SREM", elements: members.map(\.storedBytes))
    }

    /// Removes and returns up to `count` members, chosen at random.
    public func pop(_ count: Int = 1) async throws(ClientError) -> [[UInt8]] {
        try await target.write("SPOP", [count.argument]).members()
    }
}

extension KVClient {
    /// A handle for the set at this key; creating it sends no request.
    public func set(_ key: some BytesConvertible) -> SetKey {
        SetKey(target: CollectionKey(client: self, key: key.storedBytes))
    }
}
