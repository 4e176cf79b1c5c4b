import HTTPTypes
import Hummingbird
import KVBase
import KVRequests
import KVService
import KVTelemetry
import Logging
import Synchronization

/// One request under `/admin`, with the details that its route collects for the audit log and for forwarding.
final class AdminCall: Sendable {
    struct Findings {
        /// The body, which can be read only once; it may be a password, so it is never logged.
        var body: [UInt8] = []
        /// A summary of the JSON body's fields, for the audit log.
        var subject = ""
        var isDryRun = false
        var forwardedTo: NodeID?
    }

    private static let auditedCharactersMax = 512

    /// The client's host.
    let address: String
    /// The authenticated user; nil if the receiving node requires no login.
    let principal: Principal?
    let findings = Mutex(Findings())

    init(address: String, principal: Principal?) {
        self.address = address
        self.principal = principal
    }

    /// Writes an audit log line, except for GET and HEAD; `sender` is the node that forwarded the request.
    func audit(
        _ request: Request,
        _ server: HTTPServerContext,
        _ result: Result<Response, HTTPFailure>,
        sender: NodeID? = nil
    ) {
        guard request.method != .get, request.method != .head else { return }
        let target = (request.head.path ?? "/").prefix(Self.auditedCharactersMax)
        var metadata = Logger.Metadata.keys([
            .user: server.user, .action: "\(request.method) \(target)", .requestID: server.requestID, .address: address,
        ])
        switch result {
        case .success(let response): metadata["status"] = "\(response.status.code)"
        case .failure(let failure): metadata["status"] = "\(failure.status.code)"
        }
        let found = findings.withLock { $0 }
        if !found.subject.isEmpty {
            metadata[LogKey.subject.rawValue] = "\(found.subject.prefix(Self.auditedCharactersMax))"
        }
        if found.isDryRun { metadata["dry_run"] = "true" }
        if let node = found.forwardedTo { metadata["forwarded_to"] = "\(node)" }
        if let sender { metadata["forwarded_by"] = "\(sender)" }
        server.logger.audit(metadata)
    }
}
