extension KVClient {
    /// Queries all configured endpoints in parallel for their settings.
    public func settings(within limit: Duration? = nil) async -> [NodeAnswer<[NodeSetting]>] {
        await ask(AdminRequest(\.node.settings), within: limit)
    }

    /// Queries all members in parallel for their settings; members that are not among the endpoints come last.
    public func settingsOfMembers(within limit: Duration? = nil) async -> [NodeAnswer<[NodeSetting]>] {
        await ask(AdminRequest(\.node.settings), of: status(within: limit).map(\.endpoint), within: limit)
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
        let request = AdminRequest(\.node.changeSetting, query: ["name": name, "value": value])
        return await ask(request, of: endpoints, within: limit)
    }

    /// Undoes `changeSetting` on all members in parallel.
    public func resetSetting(_ name: String, within limit: Duration? = nil) async -> [NodeAnswer<[NodeSetting]>] {
        let request = AdminRequest(\.node.resetSetting, query: ["name": name])
        return await ask(request, of: status(within: limit).map(\.endpoint), within: limit)
    }

    /// Stores a live setting for all present and future members, or removes the stored value if `value` is nil.
    ///
    /// The members apply the change shortly afterwards. `settingsOfMembers` shows whether each member can use the
    /// value.
    /// - Returns: the stored value in its canonical form, such as `1s` for `1000ms`.
    @discardableResult
    public func storeSetting(_ name: String, as value: String?) async throws(ClientError) -> String? {
        let row: AdminOperations.Row<Void, [NodeSetting]> = value == nil ? \.node.resetSetting : \.node.changeSetting
        let request = AdminRequest(row, query: ["name": name, "value": value, "persist": true])
        return try await perform(request).first?.stored
    }
}
