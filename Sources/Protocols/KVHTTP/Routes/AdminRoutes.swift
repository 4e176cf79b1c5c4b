import FoundationEssentials
import HTTPTypes
import Hummingbird
import KVBase
import KVRequests
import KVService
import Synchronization

// The routes for `kvctl member`. Ids are strings, but requests may also use numbers.
//
//     GET    /admin/v1/members                     the members, as this node knows them
//     POST   /admin/v1/members                     {"id","peer","role":"voter"|"learner"}: adds
//     DELETE /admin/v1/members/{id}                removes
//     POST   /admin/v1/members/{id}/promote        makes a learner a voter
//     POST   /admin/v1/members/{id}/replace        {"by","peer"}: replaces the member
//     GET, POST /admin/v1/shards …                 groups and shards: see ShardRoutes
//     GET, POST /admin/v1/placement …              the nodes of each group: see PlacementRoutes
//     POST   /admin/v1/leadership                  {"group","to"}, both optional: transfers this node's leadership
//     POST   /admin/v1/stop                        {"force"}: stops this node
//
// A change gets a 202 once it is recorded, with `"changed":false` if there was nothing to do.
// `GET /admin/v1/members` shows its progress.

extension HTTPServerContext {
    private static let bodyBytesMax = 64 * 1024
    private static let bodyTimeout = Duration.seconds(5)

    /// The administration endpoint for a path, if there is one.
    func adminEndpoint(_ path: Substring) -> Endpoint? {
        switch path {
        case "/admin/v1/members": return .members
        case "/admin/v1/shards": return .shards
        case "/admin/v1/shards/moves": return .shardMoves
        case "/admin/v1/shards/splits": return .shardSplits
        case "/admin/v1/groups": return .groups
        case "/admin/v1/groups/recovery": return .groupRecovery
        case "/admin/v1/leadership": return .leadership
        case "/admin/v1/placement": return .placement
        case "/admin/v1/placement/plan": return .placementPlan
        case "/admin/v1/stop": return .stop
        default: return path.hasPrefix("/admin/v1/members/") ? .member : nil
        }
    }

    func administer(
        _ endpoint: Endpoint,
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target
    ) async throws(HTTPFailure) -> Response {
        try target.check([])
        guard let admin else {
            throw HTTPFailure(.notFound, "not_found", "this server does not support membership administration")
        }
        switch (endpoint, request.method) {
        case (.members, .get), (.members, .head):
            let members = try await value { admin.members(completion: $0) }
            return json(.ok, report: members)
        case (.members, .post):
            let body = try await adminBody(request, context, [.id, .peer, .role])
            let role = body.role ?? "voter"
            guard role == "voter" || role == "learner" else {
                throw .badRequest("'role' is '\(role)'; expected voter or learner")
            }
            let node = try nodeID(body.id?.text, "id")
            return try await change(
                .add(node, peerAddress: try address(body.peer), staysLearner: role == "learner"),
                admin
            )
        case (.member, let method):
            return try await administer(member: target.path, method, request, context, admin)
        case (.shards, .get), (.shards, .head), (.shardMoves, .post), (.shardSplits, .post), (.groups, .post):
            return try await administer(shards: endpoint, request, context, admin)
        case (.groupRecovery, .post): return try await recoverGroup(request, context, admin)
        case (.leadership, .post):
            let body = try await adminBody(request, context, [.group, .to])
            let group = try body.group.map { name throws(HTTPFailure) in try groupID(name.text) }
            let node = try body.to.map { name throws(HTTPFailure) in try nodeID(name.text, "to") }
            let transfers = try await value { admin.transferLeadership(of: group, to: node, completion: $0) }
            return json(.ok, fields: ["transfers": transfers])
        case (.placement, _), (.placementPlan, _):
            return try await administer(placement: endpoint, request, context, admin)
        case (.stop, .post):
            let body = try await adminBody(request, context, [.force])
            try await done { admin.stopNode(force: body.force ?? false, completion: $0) }
            return json(.accepted, "{\"stopping\":true}")
        case (.members, _): throw notAllowed("GET, POST")
        case (.shards, _): throw notAllowed("GET")
        default: throw notAllowed("POST")
        }
    }

    private func administer(
        member path: Substring,
        _ method: HTTPRequest.Method,
        _ request: Request,
        _ context: HTTPContext,
        _ admin: any AdminService
    ) async throws(HTTPFailure) -> Response {
        let parts = path.dropFirst("/admin/v1/members/".count).split(separator: "/", omittingEmptySubsequences: false)
        let node = try nodeID(parts.first.map(String.init), "id")
        switch (method, parts.dropFirst().first, parts.count) {
        case (.delete, nil, 1): return try await change(.remove(node), admin)
        case (_, nil, 1): throw notAllowed("DELETE")
        case (.post, "promote", 2): return try await change(.promote(node), admin)
        case (.post, "replace", 2):
            let body = try await adminBody(request, context, [.by, .peer, .force])
            let new = try nodeID(body.by?.text, "by")
            let peer = try address(body.peer)
            return try await change(.replace(node, by: new, peerAddress: peer, isKnownLost: body.force ?? false), admin)
        case (_, "promote", 2), (_, "replace", 2): throw notAllowed("POST")
        default: throw HTTPFailure(.notFound, "not_found", "unknown path '\(path)'")
        }
    }

    private func change(_ change: MemberChange, _ admin: any AdminService) async throws(HTTPFailure) -> Response {
        let isChanged = try await value { admin.change(change, completion: $0) }
        return json(.accepted, "{\"accepted\":true,\"changed\":\(isChanged)}")
    }

    // MARK: Bodies

    /// The fields of all administration requests; each route uses a subset.
    struct AdminBody: Decodable {
        var id: Name?
        var by: Name?
        var to: Name?
        var group: Name?
        var peer: String?
        var role: String?
        var force: Bool?
        var change: String?
        var shard: Name?
        var cut: Name?
        var dryRun: Flag?
        var acceptDataLoss: Flag?
        var from: Name?
        var like: Name?
        var node: Name?
        var replicas: Name?

        /// The fields that are set in the request, formatted for the audit log.
        ///
        /// None of them is a secret.
        var summary: String {
            let fields: KeyValuePairs<CodingKeys, String?> = [
                .change: change, .id: id?.text, .node: node?.text, .shard: shard?.text, .group: group?.text,
                .like: like?.text, .from: from?.text, .to: to?.text, .by: by?.text, .role: role,
                .replicas: replicas?.text, .cut: cut?.text, .force: force?.description,
                .acceptDataLoss: acceptDataLoss?.isSet.description, .peer: peer,
            ]
            return fields.compactMap { key, value in value.map { "\(key.rawValue)=\($0)" } }.joined(separator: " ")
        }

        enum CodingKeys: String, CodingKey {
            case id, by, to, group, peer, role, force, change, shard, dryRun, acceptDataLoss, from, like, node, replicas
            case cut
        }
    }

    /// An id: text, or a number.
    struct Name: Decodable {
        let text: String

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            // Try to decode a number first, and fall back to a string. If the value is neither, decoding the string
            // throws.
            if let number = try? container.decode(UInt64.self) {
                text = String(number)
            } else {
                text = try container.decode(String.self)
            }
        }
    }

    /// A Boolean, with or without quotes.
    struct Flag: Decodable {
        let isSet: Bool

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            // Try to decode a Boolean first, and fall back to a string. If the value is neither, decoding the string
            // throws.
            if let flag = try? container.decode(Bool.self) {
                isSet = flag
            } else if let flag = try Bool(container.decode(String.self)) {
                isSet = flag
            } else {
                throw Swift.DecodingError.dataCorruptedError(
                    in: container,
                    debugDescription: "expected true or false"
                )
            }
        }
    }

    /// Reads a body, which may be absent, and keeps it for forwarding.
    func adminBytes(_ request: Request, _ context: HTTPContext) async throws(HTTPFailure) -> [UInt8] {
        guard request.headers[.contentLength] != nil || request.headers[.transferEncoding] != nil else { return [] }
        let bytes = try await readBody(request, context, bodies, bytesMax: Self.bodyBytesMax, timeout: Self.bodyTimeout)
        adminCall?.findings.withLock { $0.body = bytes }
        return bytes
    }

    /// Reads an optional body, and refuses unexpected fields instead of silently ignoring them.
    func adminBody(
        _ request: Request,
        _ context: HTTPContext,
        _ members: Set<AdminBody.CodingKeys>
    ) async throws(HTTPFailure) -> AdminBody {
        let bytes = try await adminBytes(request, context)
        guard !bytes.isEmpty else { return AdminBody() }
        do {
            if case .object(let object) = try JSONValue(bytes) {
                let names = Set(members.map(\.rawValue))
                let unknown = object.keys.ordered().first { !names.contains($0) }
                if let unknown { throw HTTPFailure.badRequest("unknown field '\(unknown)' in the body") }
                let empty = object.keys.ordered().first { object[$0] == .null }
                if let empty { throw HTTPFailure.badRequest("'\(empty)' is null: give a value or leave it out") }
            }
            let body = try JSONDecoder().decode(AdminBody.self, from: Data(bytes))
            adminCall?.findings.withLock { ($0.subject, $0.isDryRun) = (body.summary, body.dryRun?.isSet == true) }
            return body
        } catch let failure as HTTPFailure {
            throw failure
        } catch {
            throw .badRequest("the body is not the expected JSON object: \(error)")
        }
    }

    func groupID(_ text: String?, _ name: String = "group") throws(HTTPFailure) -> GroupID {
        guard let text else { throw .badRequest("'\(name)' is missing; expected a group number") }
        guard let number = UInt32(text) else { throw .badRequest("'\(name)' is '\(text)'; expected a number") }
        return GroupID(number)
    }

    func nodeID(_ text: String?, _ name: String) throws(HTTPFailure) -> NodeID {
        guard let text else { throw .badRequest("'\(name)' is missing; expected a node id") }
        guard let number = UInt64(text), number > 0, number <= UInt64(Int64.max) else {
            throw .badRequest("'\(text)' is not a node id; expected a positive integer")
        }
        return NodeID(number)
    }

    private func address(_ text: String?) throws(HTTPFailure) -> String {
        guard let text, !text.isEmpty else {
            throw .badRequest("'peer' is missing; expected the peer address as host:port")
        }
        return text
    }

    // MARK: Calls

    func value<Value: Sendable>(
        _ call: (@escaping @Sendable (Result<Value, ServiceError>) -> Void) -> Void
    ) async throws(HTTPFailure) -> Value {
        let result = await withCheckedContinuation { continuation in call { continuation.resume(returning: $0) } }
        switch result {
        case .success(let value): return value
        case .failure(let error): throw HTTPFailure(error)
        }
    }

    func done(_ call: (@escaping @Sendable (ServiceError?) -> Void) -> Void) async throws(HTTPFailure) {
        let error = await withCheckedContinuation { continuation in call { continuation.resume(returning: $0) } }
        if let error { throw HTTPFailure(error) }
    }
}
