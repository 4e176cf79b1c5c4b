extension KVClient {
    /// Reads the change stream's retention settings, and how much history it currently holds.
    ///
    /// - Throws: `ClientError`.
    public func changeStatus() async throws(ClientError) -> ChangeStatus {
        let request = AdminRequest(\.data.changeStatus)
        return try request.response(in: await http.read(request.target).body(), or: Self.malformedChangeStatus)
    }

    /// Turns the change stream on, or changes its limits; a limit that is nil gets its default of one hour or 1 GiB.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` with the reason if the cluster refuses.
    @discardableResult
    public func keepChanges(for time: Duration? = nil, bytes: UInt64? = nil) async throws(ClientError) -> ChangeStatus {
        let time = time.map { "\($0.milliseconds)ms" }
        return try await setRetention(AdminRequest(\.data.keepChanges, query: ["time": time, "bytes": bytes]))
    }

    /// Turns the change stream off and drops its history, which ends all consumers.
    /// - Throws: `ClientError`.
    @discardableResult
    public func turnChangesOff() async throws(ClientError) -> ChangeStatus {
        try await setRetention(AdminRequest(\.data.turnChangesOff))
    }

    private func setRetention(_ request: AdminRequest<ChangeStatus>) async throws(ClientError) -> ChangeStatus {
        try await order(request, or: Self.malformedChangeStatus)
    }

    private static func malformedChangeStatus(_ error: any Error) -> ClientError {
        .protocolViolation("cannot parse the status of the change stream: \(error)")
    }
}
