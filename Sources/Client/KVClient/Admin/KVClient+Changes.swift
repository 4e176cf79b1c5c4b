import FoundationEssentials

extension KVClient {
    private static let changesPath = "/admin/v1/changes"

    /// Reads the change stream's retention settings, and how much history it currently holds.
    ///
    /// - Throws: `ClientError`.
    public func changeStatus() async throws(ClientError) -> ChangeStatus {
        try Self.changeStatus(in: try await http.read(Self.changesPath))
    }

    /// Turns the change stream on, or changes its limits; a limit that is nil gets its default of one hour or 1 GiB.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` with the reason if the cluster refuses.
    @discardableResult
    public func keepChanges(for time: Duration? = nil, bytes: UInt64? = nil) async throws(ClientError) -> ChangeStatus {
        let limits = [time.map { "time=\($0.milliseconds)ms" }, bytes.map { "bytes=\($0)" }].compactMap { $0 }
        return try await setRetention("PUT", query: limits.isEmpty ? "" : "?" + limits.joined(separator: "&"))
    }

    /// Turns the change stream off and drops its history, which ends all consumers.
    /// - Throws: `ClientError`.
    @discardableResult
    public func turnChangesOff() async throws(ClientError) -> ChangeStatus {
        try await setRetention("DELETE", query: "")
    }

    private func setRetention(_ method: String, query: String) async throws(ClientError) -> ChangeStatus {
        let answer: [UInt8]
        do throws(ClientError) {
            answer = try await order(method, Self.changesPath + query, nil).answer
        } catch {
            throw error.namingOldVersion(without: "the change stream")
        }
        return try Self.changeStatus(in: HTTPAccess.Answer(status: 200, body: answer))
    }

    private static func changeStatus(in answer: HTTPAccess.Answer) throws(ClientError) -> ChangeStatus {
        guard answer.status == 200 else {
            throw ClientError.httpStatus(answer.status, message: HTTPAccess.message(answer))
                .namingOldVersion(without: "the change stream")
        }
        do {
            return try JSONDecoder().decode(ChangeStatus.self, from: Data(answer.body))
        } catch {
            throw .protocolViolation("cannot parse the status of the change stream: \(error)")
        }
    }
}
