package import KVBase

/// Divides the members into the main site and the standby, and decides for which nodes a node waits.
///
/// A node in a standby zone counts as part of the main site for as long as it holds a voter.
package struct Sites: Sendable, Equatable {
    package let standby: Set<NodeID>

    package init(standby: Set<NodeID> = []) { self.standby = standby }

    package func isMain(_ node: NodeID) -> Bool { !standby.contains(node) }

    /// Whether work for a client of `asker` may depend on `other`: the main site never depends on the standby.
    package func lets(_ asker: NodeID, dependOn other: NodeID) -> Bool { isMain(other) || !isMain(asker) }
}
