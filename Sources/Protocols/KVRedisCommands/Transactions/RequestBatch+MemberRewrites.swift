import KVBase
import KVRequests

// A member shares its pages with other members, each of which may be as long as a value. A command with few and short
// arguments can therefore still rewrite more than its limit.

extension RequestBatch {
    /// Chooses the route for `items[first...]`, given the longest member that this listener accepts.
    func atomicRoute(from first: Int, in layout: @autoclosure () -> ShardLayout, memberBytesMax: Int) -> AtomicRoute {
        let route = atomicRoute(from: first, in: layout())
        guard route == .transaction || route == .chain else { return route }
        // A command may always rewrite three quarters of an entry's limit. Allow for three long neighbours per member.
        let countMax = max(1, Limits.stagedCollectionBytesMax / 4 / max(1, memberBytesMax))
        let mayExceed = items[first...].contains { item in
            item.operation == .collectionWrite && withRequest(item) { Self.changedMemberCount(of: $0) } > countMax
        }
        return mayExceed && layout().hasLeaderExecutor ? .tried : route
    }

    /// An upper bound on the members that a request changes at places of their own; 0 if it is another kind of request.
    private static func changedMemberCount(of bytes: UnsafeRawBufferPointer) -> Int {
        guard case .collection(let request) = try? Request(bytes, from: .logged).body else { return 0 }
        let argumentsPerMember: Int
        switch request.command {
        case .sadd, .srem, .zrem, .xdel, .xdelex, .xackdel: argumentsPerMember = 1
        case .hdel, .hexpire, .hpexpire, .hexpireat, .hpexpireat, .hpersist: argumentsPerMember = 1
        case .zadd, .hset, .hmset, .hsetex: argumentsPerMember = 2
        case .geoadd: argumentsPerMember = 3
        default: return 0
        }
        var (reader, count) = (ByteReader(request.encodedArguments), 0)
        while !reader.isAtEnd, (try? reader.readLengthPrefixed()) != nil { count += 1 }
        return (count - 1) / argumentsPerMember
    }
}
