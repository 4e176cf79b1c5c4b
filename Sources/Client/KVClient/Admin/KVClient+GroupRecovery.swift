extension KVClient {
    /// Recovers a group that has lost its majority, using its best surviving replica.
    ///
    /// Without `acceptsDataLoss`, the call only reports which replica it would use.
    ///
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if the group has a majority, or no usable replica.
    public func recoverGroup(_ group: String, acceptsDataLoss: Bool) async throws(ClientError) -> GroupRecovery {
        let body = GroupRecoveryBody(group: group, acceptDataLoss: acceptsDataLoss)
        return try await order(AdminRequest(\.shards.recoverGroup, body: body)) {
            .protocolViolation("cannot parse the node's response to the recovery: \($0)")
        }
    }
}
