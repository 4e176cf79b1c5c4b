/// A key that holds a list.
///
/// Indices count from 0 for the first element, or from -1 for the last. An absent key counts as an empty list. If the
/// key holds another type, calls throw an error whose `isWrongType` is true.
public struct ListKey: Sendable {
    let target: CollectionKey

    /// The number of elements.
    public func count() async throws(ClientError) -> Int { try await target.read("LLEN").count() }

    /// The element at an index; nil if the list is shorter.
    public func element(at index: Int) async throws(ClientError) -> [UInt8]? {
        try await target.read("LINDEX", [index.argument]).optionalBytes()
    }

    /// The elements from index `start` through `stop`.
    ///
    /// One reply has at most 576 MiB and a million elements.
    public func range(_ start: Int = 0, through stop: Int = -1) async throws(ClientError) -> [[UInt8]] {
        try await target.read("LRANGE", [start.argument, stop.argument]).members()
    }

    /// Adds elements at the end; returns the new length.
    @discardableResult
    public func append(_ elements: [some BytesConvertible]) async throws(ClientError) -> Int {
        try await push("RPUSH", elements.map(\.storedBytes))
    }

    /// Adds elements at the start, keeping their order; returns the new length.
    @discardableResult
    public func prepend(_ elements: [some BytesConvertible]) async throws(ClientError) -> Int {
        try await push("LPUSH", elements.reversed().map(\.storedBytes))
    }

    /// Removes and returns up to `count` elements from the start.
    public func popFirst(_ count: Int = 1) async throws(ClientError) -> [[UInt8]] {
        try await target.write("LPOP", [count.argument]).members()
    }

    /// Removes and returns up to `count` elements from the end, the last element first.
    public func popLast(_ count: Int = 1) async throws(ClientError) -> [[UInt8]] {
        try await target.write("RPOP", [count.argument]).members()
    }

    /// Replaces the element at an index, which must exist.
    public func set(at index: Int, to element: some BytesConvertible) async throws(ClientError) {
        _ = try await target.write("LSET", [index.argument, element.storedBytes])
    }

    /// Removes every occurrence of an element; returns how many there were.
    @discardableResult
    public func removeAll(_ element: some BytesConvertible) async throws(ClientError) -> Int {
        try await target.write("LREM", [0.argument, element.storedBytes]).count()
    }

    /// Keeps only the elements from index `start` through `stop`.
    public func trim(to start: Int, through stop: Int) async throws(ClientError) {
        _ = try await target.write("LTRIM", [start.argument, stop.argument])
    }

    private func push(_ command: String, _ elements: [[UInt8]]) async throws(ClientError) -> Int {
        guard !elements.isEmpty else { return try await count() }
        return try await target.write(command, elements).count()
    }
}

extension KVClient {
    /// A handle for the list at this key; creating it sends no request.
    public func list(_ key: some BytesConvertible) -> ListKey {
        ListKey(target: CollectionKey(client: self, key: key.storedBytes))
    }
}
