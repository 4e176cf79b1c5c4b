/// A key that holds a sorted set: distinct members, ordered by score and then by their bytes.
///
/// Ranks count from 0 for the first member, or from -1 for the last. One reply has at most 576 MiB and 500,000 members.
/// An absent key counts as an empty set. If the key holds another type, calls throw an error whose `isWrongType` is
/// true.
public struct SortedSetKey: Sendable {
    let target: CollectionKey

    /// The number of members.
    public func count() async throws(ClientError) -> Int { try await target.read("ZCARD").count() }

    /// The score of a member; nil if there is no such member.
    public func score(of member: some BytesConvertible) async throws(ClientError) -> Double? {
        let reply = try await target.read("ZSCORE", [member.storedBytes])
        return reply.isNull ? nil : try reply.score()
    }

    /// The rank of a member, counted from the highest score if `isReversed`; nil if there is no such member.
    public func rank(of member: some BytesConvertible, isReversed: Bool = false) async throws(ClientError) -> Int? {
        let reply = try await target.read(isReversed ? "ZREVRANK" : "ZRANK", [member.storedBytes])
        return reply.isNull ? nil : try reply.count()
    }

    /// The members from rank `start` through `stop`, with their scores; `isReversed` ranks the highest score first.
    public func range(
        _ start: Int = 0,
        through stop: Int = -1,
        isReversed: Bool = false
    ) async throws(ClientError) -> [ValueElement] {
        let arguments = [start.argument, stop.argument, "WITHSCORES".storedBytes]
        return try await target.read(isReversed ? "ZREVRANGE" : "ZRANGE", arguments).scoredMembers()
    }

    /// Returns up to `limit` members with a score in the range, after skipping the first `offset` matches.
    public func range(
        scores: ClosedRange<Double>,
        isReversed: Bool = false,
        offset: Int = 0,
        limit: Int? = nil
    ) async throws(ClientError) -> [ValueElement] {
        let bounds = [scores.lowerBound.argument, scores.upperBound.argument]
        let options = ["WITHSCORES".storedBytes, "LIMIT".storedBytes, offset.argument, (limit ?? -1).argument]
        let arguments = (isReversed ? [bounds[1], bounds[0]] : bounds) + options
        return try await target.read(isReversed ? "ZREVRANGEBYSCORE" : "ZRANGEBYSCORE", arguments).scoredMembers()
    }

    /// Adds members or changes their scores, atomically; returns how many members are new.
    @discardableResult
    public func add(_ scores: [some BytesConvertible & Hashable: Double]) async throws(ClientError) -> Int {
        guard !scores.values.contains(where: \.isNaN) else { throw .scoreIsNaN }
        return try await target.write("ZADD", elements: scores.flatMap { [$0.value.argument, $0.key.storedBytes] })
    }

    /// Adds `amount` to a member's score, and returns the new score; an absent member starts with a score of 0.
    @discardableResult
    public func increment(_ member: some BytesConvertible, by amount: Double = 1) async throws(ClientError) -> Double {
        guard !amount.isNaN else { throw .scoreIsNaN }
        return try await target.write("ZINCRBY", [amount.argument, member.storedBytes]).score()
    }

    /// Removes members; returns how many of them existed.
    @discardableResult
    public func remove(_ members: [some BytesConvertible]) async throws(ClientError) -> Int {
        try await target.write("ZREM", elements: members.map(\.storedBytes))
    }

    /// Removes the members whose scores are in a range; returns how many there were.
    @discardableResult
    public func remove(scores: ClosedRange<Double>) async throws(ClientError) -> Int {
        try await target.write("ZREMRANGEBYSCORE", [scores.lowerBound.argument, scores.upperBound.argument]).count()
    }

    /// Removes and returns up to `count` members with the lowest scores.
    public func popLowest(_ count: Int = 1) async throws(ClientError) -> [ValueElement] {
        try await target.write("ZPOPMIN", [count.argument]).scoredMembers()
    }

    /// Removes and returns up to `count` members with the highest scores, the highest first.
    public func popHighest(_ count: Int = 1) async throws(ClientError) -> [ValueElement] {
        try await target.write("ZPOPMAX", [count.argument]).scoredMembers()
    }
}

extension CollectionReply {
    fileprivate func scoredMembers() throws(ClientError) -> [ValueElement] {
        try pairs().map { (pair) throws(ClientError) in ValueElement(try pair.0.bytes(), score: try pair.1.score()) }
    }
}

extension KVClient {
    /// A handle for the sorted set at this key; creating it sends no request.
    public func sortedSet(_ key: some BytesConvertible) -> SortedSetKey {
        SortedSetKey(target: CollectionKey(client: self, key: key.storedBytes))
    }
}
