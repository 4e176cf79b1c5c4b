import KVBase
import KVRequests
import KVService

/// Keeps a script from logging a command that older replicas cannot apply.
///
/// The router checks the feature level of a request, but a script reveals its commands only while it runs. If a command
/// needs a higher level, the leader refuses the script and asks the cluster to raise the level. The client's node then
/// sends the script again.
enum ScriptUpgrade {
    static let level = FeatureLevel.installations
    /// The code is not `unavailable`, because a forwarding node would silently retry that until the request times out.
    static let refusal = ServiceError(
        .conflict,
        "a script's command needs feature level \(level), so nothing was done; try again once every member is connected"
            + " and upgraded"
    )

    /// Whether a script's request must wait for a higher feature level.
    static func isNeeded(for request: Request, at featureLevel: UInt8) -> Bool {
        featureLevel < level && request.operation.isWrite && request.featureLevel >= level
    }

    /// Asks the cluster to raise its feature level, by sending a write that needs the new level but changes nothing.
    static func request(from service: any KeyValueService) {
        var batch = RequestBatch()
        batch.expire(.empty, .none, rule: .ifNone, tag: 0)
        batch.requireForLast(level)
        // The reply is ignored, because the script's client already gets an error if the level cannot rise.
        service.submit(batch, to: CallbackSink { _ in })
    }
}
