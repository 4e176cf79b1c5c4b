/// The commands that do the same job on each data type; nil if the type does not offer that job.
package struct TypeCommands: Sendable {
    /// Writes the elements of a `CollectionLoad`.
    package private(set) var load = CollectionCommand.load
    /// The Redis command whose permission a load needs.
    package private(set) var add: CollectionCommand?
    package private(set) var count: CollectionCommand?
    package private(set) var lookUp: CollectionCommand?
    package private(set) var rangeByIndex: CollectionCommand?
    package private(set) var reversedRangeByIndex: CollectionCommand?
    package private(set) var rangeByScore: CollectionCommand?
    package private(set) var addFirst: CollectionCommand?
    /// A type that offers this can be edited over HTTP and gRPC.
    package private(set) var remove: CollectionCommand?
    /// Pops the first elements, or random ones if the type has no order.
    package private(set) var pop: CollectionCommand?
    package private(set) var popLast: CollectionCommand?
    package private(set) var increment: CollectionCommand?
}

extension ValueType {
    // swift-format-ignore
    package var commands: TypeCommands {
        switch self {
        case .string: TypeCommands()
        case .hash: TypeCommands(add: .hset, count: .hlen, lookUp: .hget, remove: .hdel, increment: .hincrby)
        case .list:
            TypeCommands(add: .rpush, count: .llen, rangeByIndex: .lrange, addFirst: .lpush, remove: .lrem, pop: .lpop,
                popLast: .rpop)
        case .set: TypeCommands(add: .sadd, count: .scard, lookUp: .sismember, remove: .srem, pop: .spop)
        case .sortedSet:
            TypeCommands(add: .zadd, count: .zcard, lookUp: .zscore, rangeByIndex: .zrange,
                reversedRangeByIndex: .zrevrange, rangeByScore: .zrangebyscore, remove: .zrem, pop: .zpopmin,
                popLast: .zpopmax, increment: .zincrby)
        case .stream: TypeCommands(load: .xload, add: .xadd, count: .xlen)
        }
    }

    /// The types that have a command for a job.
    package static func offering(_ job: (TypeCommands) -> CollectionCommand?) -> [ValueType] {
        allCases.filter { job($0.commands) != nil }
    }
}
