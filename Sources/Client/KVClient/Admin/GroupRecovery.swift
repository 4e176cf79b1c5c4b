import FoundationEssentials

/// The replica from which a group continues after losing its majority.
public struct GroupRecovery: Sendable, Equatable, Codable {
    /// Whether the recovery was ordered, not just previewed.
    public var accepted: Bool
    /// The node of the surviving replica.
    public var survivor: String
    /// The end of the survivor's log; later entries are lost.
    public var lastIndex: UInt64
    /// The time of that entry in milliseconds since 1970; 0 if it is unknown.
    public var lastTimeMs: UInt64
    /// The nodes that will delete their replicas.
    public var discarded: [String]
    /// The group's shards.
    public var shards: [String]
}

extension KVClient {
    /// Continues a group from its best surviving replica; without `acceptsDataLoss`, only reports that replica.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if the group has a majority, or no usable replica.
    public func recoverGroup(_ group: String, acceptsDataLoss: Bool) async throws(ClientError) -> GroupRecovery {
        let body = ["group": group, "acceptDataLoss": "\(acceptsDataLoss)"]
        let answer = try await order("POST", "/admin/v1/groups/recovery", body).answer
        do {
            return try JSONDecoder().decode(GroupRecovery.self, from: Data(answer))
        } catch {
            throw .protocolViolation("cannot parse the node's response to the recovery: \(error)")
        }
    }
}
