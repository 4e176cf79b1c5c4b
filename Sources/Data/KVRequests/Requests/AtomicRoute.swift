import KVBase

// The rule for atomic requests: if one command exceeds a size limit, the whole request has no effect.
//
// Only overlays enforce that rule, because a logged transaction must apply as it did in every earlier release. A
// transaction therefore enters the log directly only if none of its commands can exceed a limit.

/// How the requests of one transaction reach the log.
package enum AtomicRoute: Equatable, Sendable {
    /// The requests are in one slot, and are logged as one transaction.
    case transaction
    /// The requests are logged as one transaction for each slot, all in the same entry.
    case chain
    /// The leader executor tries the requests, and logs the writes unchanged. This needs no feature level.
    case tried
    /// The leader executor or the coordinator runs the requests, which needs `FeatureLevel.applications`.
    case computed
}

extension RequestBatch {
    /// Chooses the route for `items[first...]`; `layout` is evaluated only if the choice depends on it.
    ///
    /// `memberBytesMax` is the length of the longest member that a collection may have.
    package func atomicRoute(
        from first: Int,
        in layout: @autoclosure () -> ShardLayout,
        memberBytesMax: Int
    ) -> AtomicRoute {
        let (parts, slot) = (items[first...], items[first].slot)
        guard parts.allSatisfy(\.operation.mayBeInTransaction), !outgrowsTransaction(from: first) else {
            return .computed
        }
        if parts.allSatisfy({ $0.slot == slot }) {
            guard mayExceedLimitInPart(from: first, memberBytesMax: memberBytesMax) else { return .transaction }
            let layout = layout()
            return layout.hasLeaderExecutor && !layout.plantedBugs.contains(.logsWhatMayExceedLimit)
                ? .tried : .transaction
        }
        guard !parts.contains(where: { $0.operation == .check }) else { return .computed }
        let layout = layout()
        if mayChain(from: first, in: layout, memberBytesMax: memberBytesMax) { return .chain }
        return layout.hasLeaderExecutor ? .tried : .computed
    }

    /// Whether one of `items[first...]` could fail at a size limit while another one writes.
    func mayExceedLimitInPart(from first: Int, memberBytesMax: Int) -> Bool {
        // A command may always rewrite three quarters of an entry's limit. Allow for three long neighbours per member.
        let membersMax = max(1, Limits.stagedCollectionBytesMax / 4 / max(1, memberBytesMax))
        let mayExceed = items[first...].contains { item in
            guard item.usesCollections || item.operation == .rename else { return false }
            return withRequest(item) {
                (try? Request($0, from: .logged))?.hasBoundedCost(membersMax: membersMax) != true
            }
        }
        return mayExceed && !onlyReads(from: first)
    }
}

extension Request {
    /// Whether the request touches a bounded number of rows, however large its keys' collections are.
    fileprivate func hasBoundedCost(membersMax: Int) -> Bool {
        switch body {
        case .collection(let collection): collection.hasBoundedCost(membersMax: membersMax)
        case .rename(_, let options): !options.contains(.keepsSource)
        default: true
        }
    }
}

extension CollectionRequest {
    /// Each argument can cost a few pages, and this many stay far below the limits of one command.
    private static let boundedArgumentsMax = 64

    /// How many arguments name one member, if the command changes members that may each lie in another page.
    private var argumentsPerMember: Int? {
        switch command {
        case .sadd, .srem, .zrem, .xdel, .xdelex, .xackdel: 1
        case .hdel, .hexpire, .hpexpire, .hexpireat, .hpexpireat, .hpersist: 1
        case .zadd, .hset, .hmset, .hsetex: 2
        case .geoadd: 3
        default: nil
        }
    }

    fileprivate func hasBoundedCost(membersMax: Int) -> Bool {
        var (reader, count, afterKey) = (ByteReader(encodedArguments), 0, UInt8?.none)
        while !reader.isAtEnd, let argument = try? reader.readLengthPrefixed() {
            count += 1
            if count == 2 { afterKey = argument.first }
            guard count <= Self.boundedArgumentsMax else { return false }
        }
        if let argumentsPerMember, (count - 1) / argumentsPerMember > membersMax { return false }
        if command == .xadd || command == .xaddWithPolicy {
            // Unless the id follows the key, there are options, and those may trim any number of entries.
            return afterKey.map { $0 == UInt8(ascii: "*") || $0 &- UInt8(ascii: "0") < 10 } ?? false
        }
        if command.changesBitmap { return command.keyLayout == .first }
        return switch command.reach {
        case .nothing, .one, .string: command.isQuick
        case .countAfterKey: count == 1
        case .named, .countOption, .range, .streams, .all: false
        }
    }
}
