import HTTPTypes
import Hummingbird
import KVBase
import KVRequests
import KVService

// The routes behind `kvctl placement`, `kvctl group move` and `kvctl member drain`.
//
//     GET    /admin/v1/placement         the nodes of each group, and the placement progress; any node answers
//     GET    /admin/v1/placement/plan    all remaining placement steps
//     POST   /admin/v1/placement         {"change", …, "dryRun"}: records a change, and returns the resulting plan

/// The allowed values of `change` in `POST /admin/v1/placement`.
enum PlacementOrder: String, CaseIterable {
    case on, pause, resume, divide, move, pin, unpin, addGroup, removeGroup, drain, cancelDrain

    /// The fields that this change accepts besides `change` and `dryRun`.
    var fields: [HTTPServerContext.AdminBody.CodingKeys] {
        switch self {
        case .on: [.replicas]
        case .pause, .resume, .divide: []
        case .move: [.group, .from, .to]
        case .pin, .unpin, .removeGroup: [.group]
        case .addGroup: [.like]
        case .drain, .cancelDrain: [.node]
        }
    }
}

extension HTTPServerContext {
    func administer(
        placement endpoint: Endpoint,
        _ request: Request,
        _ context: HTTPContext,
        _ members: any AdminService
    ) async throws(HTTPFailure) -> Response {
        guard let admin = members as? any PlacementAdministration else {
            throw HTTPFailure(.notFound, "not_found", "this server does not support placement")
        }
        switch (endpoint, request.method) {
        case (.placement, .get):
            return json(.ok, report: try await value { admin.placement(completion: $0) })
        case (.placementPlan, .get):
            return json(.ok, report: try await value { admin.placementPlan(completion: $0) })
        case (.placement, .post):
            let fields = Set(PlacementOrder.allCases.flatMap(\.fields) + [.change, .dryRun])
            let body = try await adminBody(request, context, fields)
            let change = try placementChange(body)
            let isDryRun = body.dryRun?.isSet ?? false
            let plan = try await value { admin.changePlacement(change, isDryRun: isDryRun, completion: $0) }
            return json(.accepted, report: plan)
        default: throw notAllowed(endpoint == .placement ? "GET, POST" : "GET")
        }
    }

    private func placementChange(_ body: AdminBody) throws(HTTPFailure) -> ParsedPlacementChange {
        guard let order = body.change.flatMap(PlacementOrder.init) else {
            let names = PlacementOrder.allCases.map(\.rawValue).joined(separator: ", ")
            throw .badRequest("'change' is '\(body.change ?? "")'; expected one of \(names)")
        }
        // Refuse fields that this change does not use. For example, ignoring a "group" field in a pause request would
        // pause the whole cluster.
        let given: KeyValuePairs<AdminBody.CodingKeys, Name?> = [
            .replicas: body.replicas, .group: body.group, .from: body.from, .to: body.to, .like: body.like,
            .node: body.node,
        ]
        if let stray = given.first(where: { $0.value != nil && !order.fields.contains($0.key) }) {
            throw .badRequest("the change '\(order.rawValue)' does not take '\(stray.key.rawValue)'")
        }
        switch order {
        case .on:
            if let text = body.replicas?.text, text != "3", text != "5" {
                throw .badRequest("'replicas' is '\(text)'; expected 3 or 5")
            }
            return .turnOn(replicas: body.replicas.flatMap { Int($0.text) })
        case .pause: return .pause
        case .resume: return .resume
        case .divide: return .agreeToDivide
        case .move:
            let group = try groupID(body.group?.text)
            return .move(group, from: try nodeID(body.from?.text, "from"), to: try nodeID(body.to?.text, "to"))
        case .pin: return .pin(try groupID(body.group?.text))
        case .unpin: return .unpin(try groupID(body.group?.text))
        case .addGroup: return .addGroup(like: try groupID(body.like?.text, "like"))
        case .removeGroup: return .removeGroup(try groupID(body.group?.text))
        case .drain: return .drain(try nodeID(body.node?.text, "node"))
        case .cancelDrain: return .cancelDrain(try nodeID(body.node?.text, "node"))
        }
    }
}
