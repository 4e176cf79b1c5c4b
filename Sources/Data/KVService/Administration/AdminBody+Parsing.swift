package import KVAdminModel
package import KVBase
package import KVRequests

// Checks the bodies of administrators' requests, and converts their text to ids.

extension NodeID {
    /// Parses the field `name` of a request.
    package init(parsing text: String?, _ name: String) throws(ServiceError) {
        guard let text else { throw .invalid(name, nil, expected: "a node id") }
        guard let number = UInt64(text), number > 0, number <= UInt64(Int64.max) else {
            throw ServiceError(.badRequest, "'\(text)' is not a node id; expected a positive integer")
        }
        self.init(number)
    }
}

extension GroupID {
    /// Parses the field `name` of a request.
    package init(parsing text: String?, _ name: String = "group") throws(ServiceError) {
        guard let text else { throw .invalid(name, nil, expected: "a group number") }
        guard let number = UInt32(text) else { throw .invalid(name, text, expected: "a number") }
        self.init(number)
    }
}

extension ShardID {
    /// Parses the field `shard` of a request.
    package init(parsing text: String?) throws(ServiceError) {
        guard let number = UInt32(text ?? "") else {
            throw .invalid("shard", text ?? "", expected: "the number of a shard")
        }
        self.init(number)
    }
}

extension AdminCall {
    /// The node that `{id}` in the path names.
    package func member() throws(ServiceError) -> NodeID { try NodeID(parsing: pathValue("id"), "id") }
}

extension NewMemberBody {
    package func parsed() throws(ServiceError) -> MemberChange {
        guard [nil, "voter", "learner"].contains(role) else {
            throw .invalid("role", role, expected: "voter or learner")
        }
        return try .add(NodeID(parsing: id, "id"), peerAddress: peerAddress(peer), staysLearner: role == "learner")
    }
}

extension ReplacementBody {
    package func parsed(replacing old: NodeID) throws(ServiceError) -> MemberChange {
        try .replace(old, by: NodeID(parsing: by, "by"), peerAddress: peerAddress(peer), isKnownLost: force == true)
    }
}

private func peerAddress(_ text: String?) throws(ServiceError) -> String {
    guard let text, !text.isEmpty else { throw .invalid("peer", nil, expected: "the peer address as host:port") }
    return text
}

extension LeadershipBody {
    package func parsed() throws -> (group: GroupID?, node: NodeID?) {
        try (group.map { try GroupID(parsing: $0) }, to.map { try NodeID(parsing: $0, "to") })
    }
}

extension ShardMoveBody {
    package func parsed() throws(ServiceError) -> ParsedShardChange {
        switch change {
        case "move": try .move(ShardID(parsing: shard), to: GroupID(parsing: group))
        case "join": try .join(GroupID(parsing: group))
        case "leave": try .leave(GroupID(parsing: group))
        case "rebalance": .rebalance
        default: throw .invalid("change", change ?? "", expected: "move, join, leave or rebalance")
        }
    }
}

extension ShardSplitBody {
    package func parsed() throws(ServiceError) -> (shard: ShardID, cut: Int?) {
        let shard = try ShardID(parsing: shard)
        guard let cut else { return (shard, nil) }
        guard let slot = Int(cut), (1..<Slot.count).contains(slot) else {
            throw .invalid("cut", cut, expected: "a slot from 1 to \(Slot.count - 1)")
        }
        return (shard, slot)
    }
}

extension PlacementBody {
    package func parsed() throws(ServiceError) -> ParsedPlacementChange {
        guard let order = change.flatMap(PlacementOrder.init) else {
            let names = PlacementOrder.allCases.map(\.rawValue).joined(separator: ", ")
            throw .invalid("change", change ?? "", expected: "one of \(names)")
        }
        // Refuse fields that this change does not use. For example, ignoring a "group" field in a pause request would
        // pause the whole cluster.
        let given: KeyValuePairs = [
            "replicas": replicas, "group": group, "from": from, "to": to, "like": like, "node": node,
        ]
        if let stray = given.first(where: { $0.value != nil && !order.fields.contains($0.key) }) {
            throw ServiceError(.badRequest, "the change '\(order.rawValue)' does not take '\(stray.key)'")
        }
        guard [nil, "3", "5"].contains(replicas) else { throw .invalid("replicas", replicas, expected: "3 or 5") }
        return switch order {
        case .on: .turnOn(replicas: replicas.flatMap { Int($0) })
        case .pause: .pause
        case .resume: .resume
        case .divide: .agreeToDivide
        case .move:
            try .move(GroupID(parsing: group), from: NodeID(parsing: from, "from"), to: NodeID(parsing: to, "to"))
        case .pin: try .pin(GroupID(parsing: group))
        case .unpin: try .unpin(GroupID(parsing: group))
        case .addGroup: try .addGroup(like: GroupID(parsing: like, "like"))
        case .removeGroup: try .removeGroup(GroupID(parsing: group))
        case .drain: try .drain(NodeID(parsing: node, "node"))
        case .cancelDrain: try .cancelDrain(NodeID(parsing: node, "node"))
        }
    }
}

extension StandbyBody {
    package func parsed() throws(ServiceError) -> ZoneChange {
        try cancel == true ? .cancelStandby(zoneNames(zones)) : .standby(zoneNames(zones))
    }
}

extension SwitchBody {
    package func parsed() throws(ServiceError) -> ZoneChange {
        try .switchSites(to: zoneNames(zones), acceptsFewerReplicas: acceptFewerReplicas == true)
    }
}

extension PreferenceBody {
    package func parsed() throws(ServiceError) -> ZoneChange { try .prefer(zones == "" ? [] : zoneNames(zones)) }
}

private func zoneNames(_ text: String?) throws(ServiceError) -> Set<String> {
    // The setting `node.zone` has the same limit.
    let bytesMax = 64
    let names = (text ?? "").split(separator: ",", omittingEmptySubsequences: false)
    guard names.allSatisfy({ (1...bytesMax).contains($0.utf8.count) }) else {
        throw .invalid("zones", text, expected: "names of zones with 1 to \(bytesMax) bytes, separated by commas")
    }
    return Set(names.map(String.init))
}
