import KVClient

extension KVClient {
    /// Nil if no node answers, or if the user may not read the status.
    func clusterID() async -> String? {
        await status(within: configuration.attemptTimeout).compactMap(\.value?.cluster).first { !$0.isEmpty }
    }
}
