import HTTPTypes
import Hummingbird
import KVBase
import KVHTTP
import KVService
import KVTelemetry
import Logging
import Synchronization

/// One request under `/admin`, with the details that its handler collects for the audit log and for forwarding.
final class AuditRecord: Sendable {
    struct Findings {
        /// The body, which can be read only once; it may be a password, so it is never logged.
        var body: [UInt8] = []
        /// A summary of the JSON body's fields, for the audit log.
        var subject = ""
        var isDryRun = false
        var forwardedTo: NodeID?
    }

    private static let auditedCharactersMax = 512

    /// The authenticated user; nil if the receiving node requires no login.
    let principal: Principal?
    /// The client's host.
    let address: String
    let requestID: String
    let findings = Mutex(Findings())
    private let user: String

    init(user: String, principal: Principal?, address: String, requestID: String) {
        (self.user, self.principal, self.address, self.requestID) = (user, principal, address, requestID)
    }

    /// Runs `answer`, and writes an audit line with its outcome, except for a GET.
    ///
    /// `sender` is the node that forwarded the request.
    func audit(
        _ request: Request,
        in logger: Logger,
        sender: NodeID? = nil,
        _ answer: () async throws(HTTPFailure) -> Response
    ) async throws(HTTPFailure) -> Response {
        do {
            let response = try await answer()
            log(request, response.status, sender, logger)
            return response
        } catch {
            log(request, error.status, sender, logger)
            throw error
        }
    }

    private func log(_ request: Request, _ status: HTTPResponse.Status, _ sender: NodeID?, _ logger: Logger) {
        guard request.method != .get else { return }
        let target = (request.head.path ?? "/").prefix(Self.auditedCharactersMax)
        var metadata = Logger.Metadata.keys([
            .user: user, .action: "\(request.method) \(target)", .requestID: requestID, .address: address,
        ])
        metadata["status"] = "\(status.code)"
        let found = findings.withLock { $0 }
        if !found.subject.isEmpty {
            metadata[LogKey.subject.rawValue] = "\(found.subject.prefix(Self.auditedCharactersMax))"
        }
        if found.isDryRun { metadata["dry_run"] = "true" }
        if let node = found.forwardedTo { metadata["forwarded_to"] = "\(node)" }
        if let sender { metadata["forwarded_by"] = "\(sender)" }
        logger.audit(metadata)
    }
}
