import HTTPTypes
import Hummingbird
import KVBase
import KVRequests
import KVService

// The routes behind `kvctl placement`, `kvctl group move` and `kvctl member drain`.
//
//     GET    /admin/v1/placement         the nodes of each group, and the work of the driver; any node answers
//     GET    /admin/v1/placement/plan    all steps until the driver is at rest
//     POST   /admin/v1/placement         {"change", …, "dryRun"}: records an order, and answers with the resulting plan

/// The values of `change` in an order about placement.
enum PlacementOrder: String, CaseIterable {
    case on, pause, resume, divide, move, pin, unpin, addGroup, removeGroup, drain, cancelDrain

    /// The fields that the order takes besides `change` and `dryRun`.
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
    /// Answers a request to one of these routes.
    func administer(
        placement endpoint: Endpoint,
        _ request: Request,
        _ context: HTTPContext,
        _ members: any AdminService
    ) async throws(HTTPFailure) -> Response {
        guard let admin = members as? any PlacementAdministration else {
            throw HTTPFailure(.notFound, "not_found", "this server does not support placement")
        }
        var answer = JSONText()
        switch (endpoint, request.method) {
        case (.placement, .get):
            try await value { admin.placement(completion: $0) }.write(to: &answer)
            return json(.ok, answer.text)
        case (.placementPlan, .get):
            try await value { admin.placementPlan(completion: $0) }.write(to: &answer)
            return json(.ok, answer.text)
        case (.placement, .post):
            let fields = Set(PlacementOrder.allCases.flatMap(\.fields) + [.change, .dryRun])
            let body = try await adminBody(request, context, fields)
            let change = try placementChange(body)
            let isDryRun = body.dryRun?.isSet ?? false
            try await value { admin.changePlacement(change, isDryRun: isDryRun, completion: $0) }.write(to: &answer)
            return json(.accepted, answer.text)
        default: throw notAllowed(endpoint == .placement ? "GET, POST" : "GET")
        }
    }

    private func placementChange(_ body: AdminBody) throws(HTTPFailure) -> PlacementChange {
        guard let order = body.change.flatMap(PlacementOrder.init) else {
            let names = PlacementOrder.allCases.map(\.rawValue).joined(separator: ", ")
            throw .badRequest("'change' is '\(body.change ?? "")'; expected one of \(names)")
        }
        // If it were ignored, "group" in a pause would pause the whole cluster.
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

extension JSONText {
    fileprivate mutating func field(_ name: String, orNull value: (some CustomStringConvertible)?) {
        if let value { field(name, value.description) } else { null(name) }
    }

    fileprivate mutating func steps(_ steps: [PlacementStep]) {
        field("steps", objects: steps) { json, step in
            json.field("kind", step.kind.rawValue)
            json.field("goal", orNull: step.goal?.rawValue)
            json.field("group", step.group.description)
            json.field("from", orNull: step.source)
            json.field("to", orNull: step.target)
            json.field("bytes", step.bytes)
            json.field("arrivedBytes", step.arrivedBytes)
            json.field("text", step.text)
        }
    }
}

extension ClusterPlacement {
    fileprivate func write(to json: inout JSONText) {
        json.object { json in
            json.field("enabled", isEnabled)
            json.field("paused", isPaused)
            json.field("atRest", isAtRest)
            json.field("replicas", replicas)
            json.field("driver", orNull: driver)
            json.field("controllers", strings: controllers)
            json.field("nodes", objects: nodes) { json, node in
                json.field("id", node.id.description)
                json.field("zone", node.zone)
                json.field("reachable", node.isReachable)
                json.field("draining", node.isDraining)
                json.field("bytes", node.bytes)
                json.field("usedBytes", node.usedBytes)
                json.field("capacityBytes", node.capacityBytes)
                json.field("replicas", node.replicas)
                json.field("leaders", node.leaders)
            }
            json.field("groups", objects: groups) { json, group in
                json.field("id", group.id.description)
                json.field("leader", orNull: group.leader)
                json.field("nodes", strings: group.nodes)
                json.field("shards", strings: group.shards)
                json.field("bytes", group.bytes)
                json.field("pinned", group.isPinned)
            }
            json.field("goals", objects: goals) { json, goal in
                json.field("goal", goal.goal.rawValue)
                json.field("met", goal.isMet)
                json.field("text", goal.text)
            }
            json.steps(steps)
            json.field("waiting", objects: waiting) { json, wait in
                json.field("goal", wait.goal.rawValue)
                json.field("blocked", wait.isBlocked)
                json.field("text", wait.text)
            }
        }
    }
}

extension PlacementPlan {
    fileprivate func write(to json: inout JSONText) {
        json.object { json in
            json.field("changed", isChanged)
            json.field("group", orNull: group)
            json.steps(steps)
            json.field("bytes", bytes)
            json.field("lossesSurvivedBefore", lossesSurvivedBefore)
            json.field("lossesSurvivedAfter", lossesSurvivedAfter)
            json.field("notes", strings: notes)
            json.key("result")
            result.write(to: &json)
        }
    }
}
