package import KVBase

/// A node's map from slots to shards and groups.
///
/// Protocol servers use it to choose how to send requests that span slots.
package struct ShardLayout: Sendable {
    package var locate: @Sendable (Slot) -> (shard: ShardID, group: GroupID) = { _ in (ShardID(0), GroupID(1)) }
    /// Whether there are several data groups, in which case shards can move between groups.
    package var isDivided = false
    /// Whether every connected node speaks version 2 of the peer protocol, which has `Absence` and the slots of scripts.
    package var speaksVersion2 = true
    package var plantedBugs: PlantedBugs = []

    /// Creates the layout of a cluster with one group and one shard.
    package init() {}
}

extension ServiceError {
    /// Do not reword this: `isApart` recognizes errors by this suffix, including errors from other nodes.
    private static let apartAdvice = "give them a common {tag}, which keeps keys together"

    /// The error for two keys in different groups.
    ///
    /// Pass the keys formatted for display.
    package static func apart(_ key: String, in group: GroupID, _ other: String, in otherGroup: GroupID) -> ServiceError
    {
        let places = "\(key) is in group \(group) and \(other) is in group \(otherGroup)"
        return ServiceError(.badRequest, "\(places), so they cannot be used atomically: \(apartAdvice)")
    }

    /// The error for a script that calls KEYS or SCAN in a cluster with several groups.
    package static let listingApart = ServiceError(
        .badRequest,
        "a script cannot list keys that are in several groups: list them in the client"
    )

    /// Whether a request was refused because its keys are, or may be, in different groups.
    package var isApart: Bool {
        code == .badRequest
            && (message.hasSuffix(Self.apartAdvice) || self == .listingApart)
    }
}
