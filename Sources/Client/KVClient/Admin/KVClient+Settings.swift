extension KVClient {
    private struct SettingsBody: Decodable, Sendable {
        let settings: [NodeSetting]
    }

    /// Queries all configured endpoints in parallel for their settings.
    public func settings(within limit: Duration? = nil) async -> [NodeAnswer<[NodeSetting]>] {
        await askSettings("GET", "config", configuration.httpEndpoints, limit)
    }

    /// Queries all members in parallel for their settings; members that are not among the endpoints come last.
    public func settingsOfMembers(within limit: Duration? = nil) async -> [NodeAnswer<[NodeSetting]>] {
        await askSettings("GET", "config", await status(within: limit).map(\.endpoint), limit)
    }

    /// Changes a live setting on all endpoints in parallel; the change lasts until a node restarts.
    ///
    /// The placement driver can run on any member, so its settings also go to members that are not among the endpoints.
    public func changeSetting(
        _ name: String,
        to value: String,
        within limit: Duration? = nil
    ) async -> [NodeAnswer<[NodeSetting]>] {
        let isClusterWide = name.hasPrefix("placement.") && name != "placement.capacity"
        let endpoints = isClusterWide ? await status(within: limit).map(\.endpoint) : configuration.httpEndpoints
        return await askSettings("PUT", Self.path(name, value), endpoints, limit)
    }

    /// Undoes `changeSetting` on all members in parallel.
    public func resetSetting(_ name: String, within limit: Duration? = nil) async -> [NodeAnswer<[NodeSetting]>] {
        await askSettings("DELETE", Self.path(name, nil), await status(within: limit).map(\.endpoint), limit)
    }

    /// Stores a live setting for all present and future members, or removes the stored value if `value` is nil.
    ///
    /// The members apply the change shortly afterwards. `settingsOfMembers` shows whether each member can use the
    /// value.
    /// - Returns: the stored value in its canonical form, such as `1s` for `1000ms`.
    @discardableResult
    public func storeSetting(_ name: String, as value: String?) async throws(ClientError) -> String? {
        let path = Self.path(name, value) + "&persist=true"
        let body: SettingsBody = try await administer(value == nil ? "DELETE" : "PUT", path)
        return body.settings.first?.stored
    }

    private static func path(_ name: String, _ value: String?) -> String {
        "config?name=\(escaped(name))" + (value.map { "&value=\(escaped($0))" } ?? "")
    }

    private func askSettings(
        _ method: String,
        _ path: String,
        _ endpoints: [Endpoint],
        _ limit: Duration?
    ) async -> [NodeAnswer<[NodeSetting]>] {
        let limit = limit ?? configuration.requestTimeout
        let answers: [NodeAnswer<SettingsBody>] = await ask("/admin/v1/\(path)", endpoints, limit, method: method)
        return answers.map { NodeAnswer(endpoint: $0.endpoint, result: $0.result.map(\.settings), elapsed: $0.elapsed) }
    }
}
