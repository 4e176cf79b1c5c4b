package import KVBase

extension NodeStatus {
    /// How much the standby would save if the main site were lost.
    public struct Standby: Sendable, Equatable, Codable {
        /// The ids of the standby's nodes.
        public var nodes: [String]
        /// The standby has every write that was acknowledged before this time, in milliseconds since 1970.
        ///
        /// It is nil until the standby has caught up with every group.
        public var recoveryPointMs: UInt64?
        /// The standby node whose clock gave `recoveryPointMs`.
        public var clockNode: String?
        /// The age of the recovery point, which does not depend on the nodes' clocks agreeing.
        public var lagMs: UInt64?
        /// Why the recovery point is old or missing; empty if it is recent.
        public var lagReason = ""
        /// Whether the standby holds each transaction whole or not at all.
        public var isConsistent = false
        /// Why the standby is not consistent; empty if it is.
        public var inconsistencyReason = ""

        private enum CodingKeys: String, LenientKey {
            case nodes, recoveryPointMs, clockNode, lagMs, lagReason
            case isConsistent = "consistent"
            case inconsistencyReason
        }

        package init(nodes: [NodeID]) { self.nodes = nodes.map(\.description) }
    }
}
