import FoundationEssentials
public import KVAdminModel

extension KVClient {
    /// The maximum number of nodes to ask for the member list.
    private static let membersAskedMax = 64
    /// The largest lag, in entries, that counts as caught up.
    ///
    /// Nodes promote learners at the same threshold.
    private static let lagMax: UInt64 = 256

    /// Lists the members as the leader of group 0 sees them; without a leader, any node's list is used.
    ///
    /// A partitioned node's list may be stale. The client therefore asks each reported leader in turn, until a node
    /// says that it is the leader itself.
    ///
    /// - Throws: `ClientError` if no node responds before the request timeout.
    public func members() async throws(ClientError) -> ClusterMembers {
        try await members(until: ContinuousClock.now + configuration.requestTimeout)
    }

    func members(until deadline: ContinuousClock.Instant) async throws(ClientError) -> ClusterMembers {
        // Start with a short timeout, so that a hung node cannot use up the deadline. Double it if all nodes are slow.
        do throws(ClientError) {
            return try await members(until: deadline, each: configuration.connectTimeout)
        } catch {
            guard ContinuousClock.now < deadline, case .timedOut = error else { throw error }
            return try await members(until: deadline, each: configuration.connectTimeout * 2)
        }
    }

    private func members(
        until deadline: ContinuousClock.Instant,
        each attemptTimeout: Duration
    ) async throws(ClientError) -> ClusterMembers {
        var last: ClientError = .noHTTPEndpoint
        var heard: ClusterMembers?
        var asked: Set<Endpoint> = []
        for given in http.knownEndpoints where heard == nil || configuration.httpEndpoints.contains(given) {
            var next: Endpoint? = given
            var expected: String?
            while let endpoint = next, asked.count < Self.membersAskedMax, ContinuousClock.now < deadline,
                asked.insert(endpoint).inserted
            {
                next = nil
                do throws(ClientError) {
                    let limit = min(left(deadline), attemptTimeout)
                    let known = try await ask(AdminRequest(\.members.list), at: endpoint, within: limit)
                    heard = heard ?? known
                    for member in known.members { http.noteMember(member.id, addresses: member.addresses) }
                    guard let leader = known.members.first(where: { $0.id == known.leader }),
                        let address = leader.addresses["http"].flatMap({ Endpoint($0) })
                    else { continue }
                    if address == endpoint || leader.id == expected { return known }
                    (next, expected) = (address, leader.id)
                } catch {
                    last = last.orBetter(error)
                }
            }
        }
        // No leader responded, so fall back to another node's view.
        if let heard { return heard }
        throw last
    }

    /// Whether a member is reachable, and the leaders of all its groups report little or no lag.
    public func hasCaughtUp(_ member: ClusterMembers.Member) async -> Bool {
        guard member.isReachable, !member.replicas.isEmpty else { return false }
        let leaders = await groupLeaders()
        return member.replicas.allSatisfy { replica in
            guard let leader = leaders[replica.group], let lag = leader.lag[member.id] else { return false }
            // If the log is short, even an empty replica has a small lag. So also require at least one replicated
            // entry.
            return lag <= Self.lagMax && lag < leader.lastIndex
        }
    }

    /// The status of each group as reported by its leader; a group is left out if its leader does not respond.
    func groupLeaders() async -> [String: NodeStatus.Group] {
        let answers = await status(within: min(configuration.requestTimeout, configuration.connectTimeout * 2))
        let groups = answers.compactMap { try? $0.result.get() }.filter { !$0.isRemoved }.flatMap(\.groups)
        return Dictionary(groups.filter { $0.role == "leader" }.map { ($0.id, $0) }) { $0.term < $1.term ? $1 : $0 }
    }

    /// Finds a member by its id, or by a unique prefix of an address or of its incarnation.
    ///
    /// A number matches only an id, so that a command for a removed member never hits another member. An incarnation
    /// prefix needs at least four characters.
    /// - Throws: `.httpStatus(404, …)` with the candidates, unless exactly one member matches.
    public func memberID(like text: String) async throws(ClientError) -> String {
        let all = try await members().members
        if all.contains(where: { $0.id == text }) { return text }
        let mayBegin = !text.isEmpty && !text.utf8.allSatisfy { (0x30...0x39).contains($0) }
        let found = all.filter { member in
            mayBegin
                && (member.addresses.values.contains { $0.hasPrefix(text) }
                    || (text.utf8.count >= 4 && member.incarnation?.hasPrefix(text) == true))
        }
        if found.count == 1 { return found[0].id }
        let names = (found.isEmpty ? all : found).map(\.id).joined(separator: ", ")
        throw .httpStatus(
            404,
            message: found.isEmpty
                ? "not_found: node \(text) is not a member; members are \(names)"
                : "not_found: '\(text)' is ambiguous; it matches nodes \(names)"
        )
    }

    /// Adds a node, which becomes a voter once it has caught up, unless `staysLearner` is set.
    ///
    /// The call returns when the change is recorded. Like all membership changes, it returns false if nothing needed to
    /// change.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if the change conflicts with the cluster's state.
    @discardableResult
    public func addMember(
        _ id: String,
        peerAddress: String,
        staysLearner: Bool = false
    ) async throws(ClientError) -> Bool {
        let body = NewMemberBody(id: id, role: staysLearner ? "learner" : "voter", peer: peerAddress)
        return try await change(AdminRequest(\.members.add, body: body))
    }

    /// Makes a learner a voter.
    /// - Throws: `ClientError`; `.httpStatus(404, …)` if there is no such member.
    @discardableResult
    public func promoteMember(_ id: String) async throws(ClientError) -> Bool {
        try await change(AdminRequest(\.members.promote, id))
    }

    /// Raises the cluster's feature level to the highest that its release supports; returns false if it was there.
    ///
    /// Releases below that level can then neither open the data nor join.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if a member is down or runs an earlier release.
    @discardableResult
    public func finishUpgrade() async throws(ClientError) -> Bool {
        try await change(AdminRequest(\.members.finishUpgrade))
    }

    /// Takes a host out of the cluster.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if no majority would be left.
    @discardableResult
    public func removeMember(_ id: String) async throws(ClientError) -> Bool {
        try await change(AdminRequest(\.members.remove, id))
    }

    /// Replaces a node in one step.
    ///
    /// If a node lost its data, pass its id as both `old` and `new`. In that case, either set `force` or first let the
    /// node ask to join with a new data directory. The old directory is then refused permanently.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if there is no evidence that the node lost its data.
    @discardableResult
    public func replaceMember(
        _ old: String,
        by new: String,
        peerAddress: String,
        force: Bool = false
    ) async throws(ClientError) -> Bool {
        let body = ReplacementBody(by: new, peer: peerAddress, force: force)
        return try await change(AdminRequest(\.members.replace, old, body: body))
    }

    /// Transfers the leadership of one group or all groups to `node`, or to the best candidate if `node` is nil.
    /// - Throws: the `ClientError` of the first transfer that failed.
    public func transferLeadership(
        of group: String? = nil,
        to node: String? = nil
    ) async throws(ClientError)
        -> [LeadershipTransfer]
    {
        let request = AdminRequest(\.members.transferLeadership, body: LeadershipBody(group: group, to: node))
        var transfers: [LeadershipTransfer] = []
        let statuses = try await answeringNodes()
        try Self.checkLeaders(of: group, statuses.map(\.1))
        var wanted = group.map { [$0] }
        if group == nil, let node { wanted = try await groups(leadableBy: node, statuses.map(\.1)) }
        for (endpoint, status) in statuses {
            let leads = status.groups.contains { $0.role == "leader" && wanted?.contains($0.id) != false }
            guard leads, status.node != node else { continue }
            transfers += try await ask(request, at: endpoint, within: nil)
        }
        return transfers
    }

    /// The groups that a node could lead.
    ///
    /// If the node has a replica of every group or of no group, the result is nil, which means that there is no
    /// restriction.
    private func groups(leadableBy node: String, _ statuses: [NodeStatus]) async throws(ClientError) -> [String]? {
        let locations = statuses.first { $0.node == node }?.locations ?? []
        guard locations.contains(where: { !$0.nodes.contains(node) }) else { return nil }
        let placement = try await placement()
        var held = placement.groups.filter { $0.nodes.contains(node) }.map(\.id)
        if placement.controllers.contains(node) { held.append("0") }
        return held.isEmpty ? nil : held
    }

    /// Throws if the group does not exist or has no leader.
    private static func checkLeaders(of group: String?, _ statuses: [NodeStatus]) throws(ClientError) {
        let present = statuses.filter { !$0.isRemoved }
        let known = Set(present.flatMap { $0.groups.map(\.id) }).sorted {
            (UInt64($0) ?? .max, $0) < (UInt64($1) ?? .max, $1)
        }
        if let group, !known.contains(group) {
            let names = known.joined(separator: ", ")
            throw .httpStatus(404, message: "not_found: there is no group \(group); groups are \(names)")
        }
        for id in group.map({ [$0] }) ?? known
        where !present.contains(where: { $0.groups.contains { $0.id == id && $0.role == "leader" } }) {
            let members = Set(present.flatMap { [$0.node] + $0.peers.map(\.id) })
            throw .unavailable(
                "group \(id) has no leader to transfer from: \(present.count) of \(members.count) members answer; see 'kvctl status'"
            )
        }
    }

    /// Stops a node gracefully.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if no majority would remain and `force` is not set.
    public func stopNode(_ id: String, force: Bool = false) async throws(ClientError) {
        let known = try await members()
        guard let member = known.members.first(where: { $0.id == id }) else {
            throw .httpStatus(404, message: "not_found: node \(id) is not a member")
        }
        guard let endpoint = member.addresses["http"].flatMap({ Endpoint($0) }) else {
            throw .unavailable("node \(id) has not advertised an HTTP address")
        }
        let request = AdminRequest(\.members.stop, body: StopBody(force: force))
        let answer = try await send(request, to: endpoint, within: nil)
        guard answer.isSuccess else { throw answer.refusal }
    }

    /// Sends a change of the members, and returns whether it changed anything.
    private func change(_ request: AdminRequest<MemberReceipt>) async throws(ClientError) -> Bool {
        let (answer, mayHaveBeenDone) = try await order(request)
        let receipt = try? JSONDecoder().decode(MemberReceipt.self, from: Data(answer))
        return receipt?.changed != false || mayHaveBeenDone
    }
}
