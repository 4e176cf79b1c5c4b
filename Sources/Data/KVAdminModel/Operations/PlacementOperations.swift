/// The operations that report and control which nodes hold which groups.
package struct PlacementOperations: Sendable {
    /// Reports the nodes of each group, the placement driver's current steps, and why the driver is waiting.
    ///
    /// If group 0 has no leader, the node reports its own view, whose `driver` is nil.
    package let status = AdminOperation<Void, ClusterPlacement>(.get, "placement")
    /// Computes the placement driver's remaining steps.
    package let plan = AdminOperation<Void, PlacementPlan>(.get, "placement/plan")
    /// Records a change and returns the resulting plan, without waiting for its steps; repeating it is not an error.
    package let change = AdminOperation<PlacementBody, PlacementPlan>(.post, "placement", status: 202) {
        PlacementOrder(rawValue: $0["change"])?.sentence($0)
    }
}

/// The values of `PlacementBody.change`.
package enum PlacementOrder: String, CaseIterable {
    case on, pause, resume, divide, move, pin, unpin, addGroup, removeGroup, drain, cancelDrain

    /// The fields that this change accepts besides `change` and `dryRun`.
    package var fields: [String] {
        switch self {
        case .on: ["replicas"]
        case .pause, .resume, .divide: []
        case .move: ["group", "from", "to"]
        case .pin, .unpin, .removeGroup: ["group"]
        case .addGroup: ["like"]
        case .drain, .cancelDrain: ["node"]
        }
    }

    fileprivate func sentence(_ request: AuditedRequest) -> String {
        switch self {
        case .on: "turned placement on" + (request.values["replicas"].map { ", with \($0) replicas" } ?? "")
        case .pause: "paused placement"
        case .resume: "resumed placement"
        case .divide: "allowed groups to be divided"
        case .move: "asked to move group \(request["group"]) from node \(request["from"]) to node \(request["to"])"
        case .pin: "pinned group \(request["group"])"
        case .unpin: "unpinned group \(request["group"])"
        case .addGroup: "added a group"
        case .removeGroup: "removed group \(request["group"])"
        case .drain: "asked to drain node \(request["node"])"
        case .cancelDrain: "cancelled the draining of node \(request["node"])"
        }
    }
}

package struct PlacementBody: AdminBody {
    package var change: String?
    @TextOrNumber package var node: String?
    @TextOrNumber package var group: String?
    @TextOrNumber package var like: String?
    @TextOrNumber package var from: String?
    @TextOrNumber package var to: String?
    @TextOrNumber package var replicas: String?
    @TextOrBool package var dryRun: Bool?

    /// Creates a body with a value for each of the order's `fields`.
    package init(_ order: PlacementOrder, _ values: String?...) {
        let given = Dictionary(uniqueKeysWithValues: zip(order.fields, values)).compactMapValues(\.self)
        (change, node, group, like) = (order.rawValue, given["node"], given["group"], given["like"])
        (from, to, replicas) = (given["from"], given["to"], given["replicas"])
    }
}
