package import KVBase

// Sets the roles of zones, and keeps voters out of the standby when roles or zones change. See docs/design/standby.md.

extension ControllerState {
    mutating func setZoneRoles(_ roles: ZoneRoles, acceptsFewerReplicas: Bool) -> Outcome {
        guard roles != zoneRoles else { return .unchanged }
        guard featureLevel >= FeatureLevel.zoneRoles else {
            return .refused(
                "the roles of zones require feature level \(FeatureLevel.zoneRoles), and the cluster has"
                    + " \(featureLevel): upgrade all nodes"
            )
        }
        if let reason = roles.fault { return .refused(reason) }
        var next = self
        next.zoneRoles = roles
        // Ending the standby is never refused, because a recovery depends on it.
        if roles.standby != zoneRoles.standby, !roles.standby.isEmpty,
            let reason = refusalOfUnknownZones ?? refusalWhileReplacing(among: nodes.keys)
                ?? refusalOfMainSite(of: next, acceptsFewerReplicas: acceptsFewerReplicas)
        {
            return .refused(reason)
        }
        next.stopVotesInStandby(since: self)
        self = next
        return .applied
    }

    /// Why a node cannot have the zone that it has in `next`; nil if it can.
    func refusalOfZoneChange(of id: NodeID, resultingIn next: ControllerState) -> String? {
        guard !zoneRoles.standby.isEmpty, let node = next.nodes[id] else { return nil }
        guard !node.zone.isEmpty else { return Self.lackOfZone([id]) }
        guard node.incarnation != nil || replica(of: .controller, on: id) != nil || node.replaces != nil else {
            return nil
        }
        if node.incarnation == nil, let old = node.replaces {
            return isStandby(old) == next.isStandby(id) ? nil : next.otherSiteText(id, replacing: old)
        }
        guard isStandby(id) != next.isStandby(id) else { return nil }
        return refusalWhileReplacing(among: [id]) ?? refusalOfMainSite(of: next, acceptsFewerReplicas: false)
    }

    /// Why a node that was added cannot get its first replicas; nil if it can.
    ///
    /// A newcomer may get voters immediately. If there is a standby, its zone must therefore be recorded first.
    func refusalOfNewcomer(_ id: NodeID) -> String? {
        guard !zoneRoles.standby.isEmpty, let node = nodes[id] else { return nil }
        guard !node.zone.isEmpty else { return Self.lackOfZone([id]) }
        guard let old = node.replaces, isStandby(id), hasVote(old) else { return nil }
        return otherSiteText(id, replacing: old)
    }

    /// Takes back the votes that were about to be given to nodes which have just joined the standby.
    ///
    /// The placement driver moves the voters that exist already.
    mutating func stopVotesInStandby(since before: ControllerState) {
        for node in standbyNodes where !before.isStandby(node) {
            for group in groups.keys.ordered() {
                guard let (id, own) = replica(of: group, on: node), own.isVoter, own.isArriving else { continue }
                if own.replaces != nil {
                    _ = withdraw(id, of: group)
                } else if voterNodes(of: group).count > 1 {
                    takeVote(from: id, of: group)
                }
            }
        }
    }

    // MARK: Refusals

    private var refusalOfUnknownZones: String? {
        let unknown = nodes(of: .controller).filter { nodes[$0]?.zone.isEmpty == true && nodes[$0]?.isLeaving == false }
        return unknown.isEmpty ? nil : Self.lackOfZone(unknown)
    }

    /// Refuses while one of the nodes is part of a replacement, which hands over voters and standby replicas alike.
    private func refusalWhileReplacing(among ids: some Collection<NodeID>) -> String? {
        for (new, node) in nodes.ordered(by: { $0.key < $1.key }) {
            guard let old = node.replaces, ids.contains(new) || ids.contains(old) else { continue }
            return "node \(new) is replacing node \(old); wait until that has finished, or remove node \(new)"
        }
        return nil
    }

    private func refusalOfMainSite(of next: ControllerState, acceptsFewerReplicas: Bool) -> String? {
        let (before, after) = (nodesForVoters, next.nodesForVoters)
        guard after.count < before.count || next.joinedVoters.isEmpty else { return nil }
        guard !after.isEmpty else {
            return "no node would be left for the voters, because all would be in standby zones: keep a zone out of"
                + " the standby"
        }
        let needed = min(before.count, placement?.replicas ?? 1)
        guard after.count < needed, !acceptsFewerReplicas else { return nil }
        return "the main site would have only node\(after.count == 1 ? "" : "s") \(Self.list(after)), but each group"
            + " needs \(needed) voters: add nodes to the main site first"
    }

    /// The nodes that can take voters, in ascending order.
    package var nodesForVoters: [NodeID] { joinedVoters.filter { nodes[$0]?.isDraining == false }.ordered() }

    private static func lackOfZone(_ ids: [NodeID]) -> String {
        "a cluster with a standby needs the zone of every node, but node\(ids.count == 1 ? "" : "s") \(list(ids))"
            + " \(ids.count == 1 ? "has" : "have") none: set node.zone, and restart the node"
    }

    private func otherSiteText(_ new: NodeID, replacing old: NodeID) -> String {
        "a host in zone \(nodes[new]?.zone ?? "") cannot replace node \(old), because only one of them is in the"
            + " standby: correct node.zone, or use 'kvctl member remove' and 'kvctl member add' instead"
    }

    // MARK: Bytes

    /// The `zones` row; nil if no zone ever had a role.
    var encodedZones: [UInt8]? { hasHadZoneRoles ? [UInt8](fields: ControllerFormat.zonesVersion, zoneRoles) : nil }

    /// Decodes the `zones` row into this state.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package mutating func takeZones(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        let version = try reader.readByte()
        guard version == ControllerFormat.zonesVersion else {
            throw .invalid(offset: 0, what: "version \(version) of the zones")
        }
        let roles = try reader.readZoneRoles()
        try reader.expectEnd()
        if let reason = roles.fault { throw .invalid(offset: 1, what: reason) }
        (zoneRoles, hasHadZoneRoles) = (roles, true)
    }
}

extension ZoneRoles: EncodedField {
    /// Why no cluster can have these roles; nil if they are valid.
    fileprivate var fault: String? {
        if let both = standby.intersection(preferred).min() {
            return "zone \(both) cannot be both preferred and a standby, because a standby has no leaders: see"
                + " 'kvctl zone prefer --help' and 'kvctl zone standby --help'"
        }
        let zones = standby.union(preferred)
        guard zones.count <= ControllerFormat.nodesMax else {
            return "at most \(ControllerFormat.nodesMax) zones can have a role"
        }
        return zones.allSatisfy { (1...ControllerFormat.textBytesMax).contains($0.utf8.count) }
            ? nil : "the name of a zone must have 1 to \(ControllerFormat.textBytesMax) bytes"
    }

    package func write(to bytes: inout [UInt8]) {
        for zones in [standby, preferred] {
            bytes.append(list: zones.ordered { $0.utf8.lexicographicallyPrecedes($1.utf8) }) { $0.append(text: $1) }
        }
    }
}

extension ByteReader {
    mutating func readZoneRoles() throws(DecodingError) -> ZoneRoles {
        ZoneRoles(standby: try readZones(), preferred: try readZones())
    }

    private mutating func readZones() throws(DecodingError) -> Set<String> {
        var zones: [String] = []
        for _ in 0..<(try readCount(atMost: ControllerFormat.nodesMax, "zones")) {
            let (start, zone) = (offset, try readText(atMost: ControllerFormat.textBytesMax))
            guard zones.last?.utf8.lexicographicallyPrecedes(zone.utf8) != false else {
                throw .invalid(offset: start, what: "zones out of order")
            }
            zones.append(zone)
        }
        return Set(zones)
    }
}
