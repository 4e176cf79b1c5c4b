import Hummingbird
import KVBase
import KVRequests
import KVService
import Synchronization

//     POST   /admin/v1/groups/recovery             {"group","acceptDataLoss"}; without the flag nothing is changed

extension HTTPServerContext {
    /// Answers `kvctl group recover`.
    func recoverGroup(
        _ request: Request,
        _ context: HTTPContext,
        _ admin: any AdminService
    ) async throws(HTTPFailure) -> Response {
        guard let service = admin as? any GroupRecoveryService else {
            throw HTTPFailure(.notFound, "not_found", "this server does not support the recovery of groups")
        }
        let body = try await adminBody(request, context, [.group, .acceptDataLoss])
        let (group, isAccepted) = (try groupID(body.group?.text), body.acceptDataLoss?.isSet ?? false)
        adminCall?.findings.withLock { $0.isDryRun = !isAccepted }
        let recovery = try await value { service.recoverGroup(group, isDryRun: !isAccepted, completion: $0) }
        var text = JSONText()
        text.object {
            $0.field("accepted", isAccepted)
            $0.field("survivor", recovery.survivor.description)
            $0.field("lastIndex", recovery.lastIndex)
            $0.field("lastTimeMs", recovery.lastMilliseconds)
            $0.key("discarded")
            $0.array(recovery.discarded) { $0.string($1.description) }
            $0.key("shards")
            $0.array(recovery.shards) { $0.string($1.description) }
        }
        return json(.accepted, text.text)
    }
}
