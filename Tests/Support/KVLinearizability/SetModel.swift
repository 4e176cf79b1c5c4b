/// The linearizability model of a set with all its members.
///
/// SPOP is not modelled, because an unanswered SPOP could have removed any member.
package struct SetModel: CollectionModel {
    /// SADD, SREM, SISMEMBER, SCARD, SMEMBERS and DEL.
    package enum Call: Hashable, Sendable {
        case add([String])
        case remove([String])
        case contains(String)
        case count
        /// The reply may list the members in any order.
        case members
        case clear
    }

    package let initial: Set<String> = []

    package init() {}

    package func apply(_ call: Call, to set: inout Set<String>) -> CollectionReply {
        switch call {
        case .add(let members): return .count(members.count { set.insert($0).inserted })
        case .remove(let members): return .count(members.count { set.remove($0) != nil })
        case .contains(let member): return .flag(set.contains(member))
        case .count: return .count(set.count)
        case .members: return .list(set.map { .text($0) })
        case .clear:
            defer { set = [] }
            return .flag(!set.isEmpty)
        }
    }

    package func matches(_ reply: CollectionReply, expected: CollectionReply) -> Bool {
        guard case .list(let listed) = reply, case .list(let members) = expected else { return reply == expected }
        return listed.count == members.count && Set(listed) == Set(members)
    }

    package func isRead(_ call: Call, _ result: CollectionReply) -> Bool {
        switch call {
        case .contains, .count, .members: true
        case .add, .remove, .clear: result == .integer(0)
        }
    }
}
