import FoundationEssentials
public import KVAdminModel

extension KVClient {
    /// How many nodes are asked for the members at most, those that were named and those that they name.
    private static let membersAskedMax = 64
    /// How many entries a member may be behind and still be caught up: the bound from which on nodes make a learner a voter.
    private static let lagMax: UInt64 = 256

    /// Who belongs to the cluster, as the node knows it that takes changes, or else any that answers.
    ///
    /// A node that was removed does not say, and one that was cut off may say what was so long ago: each that answers is asked who
    /// takes changes, until one says that it does itself.
    /// - Throws: `ClientError` where no node answers before the request timeout.
    public func members() async throws(ClientError) -> ClusterMembers {
        try await members(until: ContinuousClock.now + configuration.requestTimeout)
    }

    private func members(until deadline: ContinuousClock.Instant) async throws(ClientError) -> ClusterMembers {
        // One that hangs must not use up the time; where all are slow, they get more of it.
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
                    let answer = try await http.fetch("/admin/v1/members", from: endpoint, within: limit)
                    let known: ClusterMembers = try Self.decode(answer, endpoint)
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
        // Nobody takes changes now: what one knows is better than nothing.
        if let heard { return heard }
        throw last
    }

    /// Whether a member can be reached and holds nearly all that the leaders of its groups have, as they say.
    public func hasCaughtUp(_ member: ClusterMembers.Member) async -> Bool {
        guard member.isReachable, !member.replicas.isEmpty else { return false }
        let leaders = await groupLeaders()
        return member.replicas.allSatisfy { replica in
            guard let leader = leaders[replica.group], let lag = leader.lag[member.id] else { return false }
            // One that lacks all of a short log has nothing yet.
            return lag <= Self.lagMax && lag < leader.lastIndex
        }
    }

    /// Each group as its leader has it; without those whose leader does not answer.
    func groupLeaders() async -> [String: NodeStatus.Group] {
        let answers = await status(within: min(configuration.requestTimeout, configuration.connectTimeout * 2))
        let groups = answers.compactMap { try? $0.result.get() }.filter { !$0.isRemoved }.flatMap(\.groups)
        return Dictionary(groups.filter { $0.role == "leader" }.map { ($0.id, $0) }) { $0.term < $1.term ? $1 : $0 }
    }

    /// The id of the member that is meant: one with this id, else the only one of which an address or the incarnation begins so.
    ///
    /// A number is an id and nothing else, so that a command for a member that is gone never finds another; of the incarnation at
    /// least four letters are to be given.
    /// - Throws: `.httpStatus(404, …)` where none or several are; the message names them.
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

    /// Adds a host that its peers reach at `peerAddress`; it is a voter once it has caught up, unless it is to stay a learner.
    ///
    /// Returns when the change is written down. The same again is no error; as with all changes, false says that it is so already.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` where the change does not go with how things stand.
    @discardableResult
    public func addMember(
        _ id: String,
        peerAddress: String,
        staysLearner: Bool = false
    ) async throws(ClientError) -> Bool {
        let body = ["id": id, "peer": peerAddress, "role": staysLearner ? "learner" : "voter"]
        return try await change("POST", "/admin/v1/members", body)
    }

    /// Makes a learner a voter.
    /// - Throws: `ClientError`; `.httpStatus(404, …)` where there is no such member.
    @discardableResult
    public func promoteMember(_ id: String) async throws(ClientError) -> Bool {
        try await change("POST", "/admin/v1/members/\(Self.pathPart(id))/promote", [:])
    }

    /// Takes a host out of the cluster.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` where no majority would be left.
    @discardableResult
    public func removeMember(_ id: String) async throws(ClientError) -> Bool {
        try await change("DELETE", "/admin/v1/members/\(Self.pathPart(id))", nil)
    }

    /// Puts a host in another's place in one step; the same id where the host lost its data.
    ///
    /// That it did is believed where a host with a new data directory asks for its place, or with `force`: the old directory is refused for ever.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` where nothing says that it did.
    @discardableResult
    public func replaceMember(
        _ old: String,
        by new: String,
        peerAddress: String,
        force: Bool = false
    ) async throws(ClientError) -> Bool {
        let path = "/admin/v1/members/\(Self.pathPart(old))/replace"
        return try await change("POST", path, ["by": new, "peer": peerAddress], force: force)
    }

    /// Hands over the leadership of a group (of all, unless named) to a node, or to whoever is best placed.
    /// - Throws: `ClientError` of the first group that could not be handed over.
    public func transferLeadership(
        of group: String? = nil,
        to node: String? = nil
    ) async throws(ClientError)
        -> [LeadershipTransfer]
    {
        struct Body: Decodable {
            let transfers: [LeadershipTransfer]
        }
        var asked: [String: String] = [:]
        asked["group"] = group
        asked["to"] = node
        var transfers: [LeadershipTransfer] = []
        let statuses = try await answeringNodes()
        try Self.checkLeaders(of: group, statuses.map(\.1))
        var wanted = group.map { [$0] }
        if group == nil, let node { wanted = try await groups(leadableBy: node, statuses.map(\.1)) }
        for (endpoint, status) in statuses {
            let leads = status.groups.contains { $0.role == "leader" && wanted?.contains($0.id) != false }
            guard leads, status.node != node else { continue }
            let answer = try await http.send(
                "POST",
                "/admin/v1/leadership",
                Self.encode(asked),
                to: endpoint,
                within: configuration.requestTimeout
            )
            let body: Body = try Self.decode(answer, endpoint)
            transfers += body.transfers
        }
        return transfers
    }

    /// The groups that a node could lead; nil if it has all groups, or none, in which case the leaders explain why.
    private func groups(leadableBy node: String, _ statuses: [NodeStatus]) async throws(ClientError) -> [String]? {
        let locations = statuses.first { $0.node == node }?.locations ?? []
        guard locations.contains(where: { !$0.nodes.contains(node) }) else { return nil }
        let placement = try await placement()
        var held = placement.groups.filter { $0.nodes.contains(node) }.map(\.id)
        if placement.controllers.contains(node) { held.append("0") }
        return held.isEmpty ? nil : held
    }

    /// Refuses a group that does not exist, and one that has no leader who could hand over.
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

    /// Stops a node gracefully; `force` also where the others are no majority.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` where the others are no majority.
    public func stopNode(_ id: String, force: Bool = false) async throws(ClientError) {
        let known = try await members()
        guard let member = known.members.first(where: { $0.id == id }) else {
            throw .httpStatus(404, message: "not_found: node \(id) is not a member")
        }
        guard let endpoint = member.addresses["http"].flatMap({ Endpoint($0) }) else {
            throw .unavailable("node \(id) has not advertised an HTTP address")
        }
        let answer = try await http.send(
            "POST",
            "/admin/v1/stop",
            Array((force ? "{\"force\":true}" : "{}").utf8),
            to: endpoint,
            within: configuration.requestTimeout
        )
        guard (200..<300).contains(answer.status) else {
            throw .httpStatus(answer.status, message: HTTPAccess.message(answer))
        }
    }

    // MARK: Finding who takes changes

    /// Sends a change to the leader of group 0: to one node after the other until one takes it, again and again until the
    /// request timeout.
    ///
    /// A change that was sent twice is the same change.
    private func change(
        _ method: String,
        _ path: String,
        _ body: [String: String]?,
        force: Bool = false
    ) async throws(ClientError) -> Bool {
        struct Outcome: Decodable {
            let changed: Bool?
        }
        let (answer, mayHaveBeenDone) = try await order(method, path, body, force: force)
        // What an earlier version answers says nothing of it.
        let outcome = try? JSONDecoder().decode(Outcome.self, from: Data(answer))
        return outcome?.changed != false || mayHaveBeenDone
    }

    /// The same, with the answer, and whether an earlier try may have been taken.
    func order(
        _ method: String,
        _ path: String,
        _ body: [String: String]?,
        force: Bool = false
    ) async throws(ClientError) -> (answer: [UInt8], mayHaveBeenDone: Bool) {
        let deadline = ContinuousClock.now + configuration.requestTimeout
        let bytes = body.map { Self.encode($0, force: force) }
        var failure = ChangeFailure()
        var backOff = BackOff(from: .milliseconds(20), to: .milliseconds(300))
        asking: while ContinuousClock.now < deadline {
            for endpoint in await adminEndpoints(until: deadline) {
                guard failure.leavesTime(left(deadline), of: configuration.requestTimeout) else { break asking }
                do throws(ClientError) {
                    let answer = try await http.send(method, path, bytes, to: endpoint, within: left(deadline))
                    if (200..<300).contains(answer.status) { return (Array(answer.body), failure.mayHaveBeenDone) }
                    throw .httpStatus(answer.status, message: HTTPAccess.message(answer))
                } catch {
                    guard failure.note(error) else { throw error }
                }
            }
            do {
                try await Task.sleep(for: min(backOff.next(), left(deadline)))
            } catch {
                throw .closed
            }
        }
        throw failure.mayHaveBeenDone ? .unknownOutcome("\(failure.error)") : failure.error
    }

    /// Why no node took a change so far.
    struct ChangeFailure {
        private(set) var error: ClientError = .noHTTPEndpoint
        private(set) var mayHaveBeenDone = false
        private var weight = 0
        private var isNoted = false

        /// Whether another node may still be asked.
        ///
        /// An answer that comes past the deadline would leave open whether the change was made, although all who answered refused it.
        func leavesTime(_ left: Duration, of whole: Duration) -> Bool {
            !isNoted || left >= min(whole / 10, .milliseconds(250))
        }

        /// Notes why a node did not take it; false where no other will.
        ///
        /// A node's own reason tells more than that another node cannot be reached.
        mutating func note(_ other: ClientError) -> Bool {
            isNoted = true
            let found: Int
            switch other {
            case .cannotConnect: found = 1
            case .connectionLost, .timedOut: (found, mayHaveBeenDone) = (1, true)
            // Not this one, or nobody yet.
            case .httpStatus(503, let text):
                found = text.hasPrefix("no_leader") ? 3 : text.hasPrefix("not_leader") ? 0 : 2
            case .httpStatus(429, _), .httpStatus(502, _): found = 2
            // Perhaps done, and the same again is no error.
            case .httpStatus(504, _): (found, mayHaveBeenDone) = (3, true)
            default: return false
            }
            if found >= weight { (error, weight) = (other, found) }
            return true
        }
    }

    /// The endpoints that were given, and those of members that they name, the leader of group 0 first.
    func adminEndpoints(until deadline: ContinuousClock.Instant) async -> [Endpoint] {
        let given = configuration.httpEndpoints
        // Where nobody says who belongs to it, those that were named are asked.
        guard let known = try? await members(until: min(deadline, ContinuousClock.now + .seconds(2))) else {
            return http.ordered(given)
        }
        let leaders = known.members.filter { $0.id == known.leader }
        let named = (leaders + known.members).compactMap { $0.addresses["http"].flatMap { Endpoint($0) } }
        var all: [Endpoint] = []
        for endpoint in named + given where !all.contains(endpoint) { all.append(endpoint) }
        return http.ordered(all)
    }

    func left(_ deadline: ContinuousClock.Instant) -> Duration {
        max(.milliseconds(1), deadline - ContinuousClock.now)
    }

    private static func pathPart(_ id: String) -> String { HTTPAccess.percentEncoded(Array(id.utf8)) }

    /// A member of a request's body.
    private enum Field: Encodable {
        case text(String)
        case flag(Bool)

        func encode(to encoder: any Encoder) throws {
            var container = encoder.singleValueContainer()
            switch self {
            case .text(let text): try container.encode(text)
            case .flag(let flag): try container.encode(flag)
            }
        }
    }

    private static func encode(_ body: [String: String], force: Bool = false) -> [UInt8] {
        var fields = body.mapValues { Field.text($0) }
        if force { fields["force"] = .flag(true) }
        // These can always be encoded; an empty body would only be refused.
        return (try? JSONEncoder().encode(fields)).map { Array($0) } ?? []
    }
}
