import Hummingbird
import KVBase
import KVRequests
import KVService
import Synchronization

// The route that recovers a group: POST /admin/v1/groups/recovery, with the body {"group","acceptDataLoss"}. Nothing is
// changed unless "acceptDataLoss" is true.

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
        return json(.accepted, report: recovery)
    }
}
