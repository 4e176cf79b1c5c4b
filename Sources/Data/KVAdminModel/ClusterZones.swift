/// The zones with their roles, and the work that remains until the cluster matches these roles.
package struct ClusterZones: Sendable, Equatable, Codable {
    /// A zone that has a node or a role; the counts include group 0.
    package struct Zone: Sendable, Equatable, Codable {
        /// The zone's name; empty for the nodes without a zone.
        package var name: String
        /// `main`, `preferred` (a part of the main site that should hold the leaders) or `standby`.
        package var role: String
        package var nodes: [String] = []
        /// The nodes that do not answer.
        package var unreachable: [String] = []
        package var voters = 0
        package var leaders = 0
        package var standbyReplicas = 0

        package init(name: String, role: String) { (self.name, self.role) = (name, role) }
    }

    /// The leader of group 0; if nil, the other fields may be stale.
    package var driver: String?
    package var zones: [Zone] = []
    /// The differences between the roles and the cluster, under the goals `zones`, `standby` and `leaders`.
    package var remaining: [ClusterPlacement.Wait] = []
    /// The placement driver's steps that are under way.
    package var steps: [ClusterPlacement.Step] = []
    /// Why the placement driver holds back steps that concern the roles.
    package var waiting: [ClusterPlacement.Wait] = []

    package init() {}
}
