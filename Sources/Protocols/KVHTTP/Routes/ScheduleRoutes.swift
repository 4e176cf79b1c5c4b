import HTTPTypes
import Hummingbird
import KVAdminModel
import KVRequests
import KVService

// The routes of scheduled backups, which any node answers with the status. docs/operations/backup.md
//
//     GET    /admin/v1/backups
//     POST   /admin/v1/backups?full=       starts a backup ahead of the schedule
//     PUT    /admin/v1/backups/schedule    the body has the fields of `BackupSchedule`
//     DELETE /admin/v1/backups/schedule

extension HTTPServerContext {
    /// Runs a route of scheduled backups; nil if the path does not match one.
    func scheduleRoute(
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response? {
        guard let found = [Endpoint.backups, .backupSchedule].first(where: { $0.rawValue == target.path }) else {
            return nil
        }
        endpoint = found
        guard let scheduling else { throw HTTPFailure(.notFound, "not_found", "this server does not schedule backups") }
        var schedule: BackupSchedule?
        switch (found, request.method) {
        case (.backups, .get):
            try target.check([])
            return json(.ok, report: await scheduling.status())
        case (.backups, .post):
            try target.check(["full"])
            let isFull = try target.flag("full")
            do { return json(.accepted, report: try await scheduling.requestBackup(isFull: isFull)) } catch {
                throw HTTPFailure(error)
            }
        case (.backups, _): throw notAllowed("GET, POST")
        case (_, .put): schedule = try BackupSchedule(try JSONValue(try await adminBytes(request, context)))
        case (_, .delete): break
        default: throw notAllowed("PUT, DELETE")
        }
        try target.check([])
        do {
            let status = try await scheduling.setSchedule(schedule)
            // The request's own text is not logged, because a mistyped destination may contain a password.
            adminCall?.findings.withLock { $0.subject = status.schedule?.destination ?? "" }
            return json(.ok, report: status)
        } catch { throw HTTPFailure(error) }
    }
}

extension BackupSchedule {
    /// Reads a request's body; a field that is null or absent has its default.
    fileprivate init(_ body: JSONValue) throws(HTTPFailure) {
        guard case .object(var fields) = body else { throw .badRequest("the body must be a JSON object") }
        func text(_ name: String) throws(HTTPFailure) -> String? {
            switch fields.removeValue(forKey: name) {
            case nil, .null: return nil
            case .string(let text), .number(let text): return text
            default: throw .badRequest("'\(name)' must be a string or a number")
            }
        }
        func number(_ name: String) throws(HTTPFailure) -> UInt64? {
            guard let text = try text(name) else { return nil }
            guard let number = UInt64(text) else {
                throw .badRequest("'\(name)' is '\(text)'; expected a whole number")
            }
            return number
        }
        guard let destination = try text("destination") else {
            throw .badRequest("'destination' is missing; expected a folder or s3://BUCKET/PREFIX")
        }
        self.init(destination: destination)
        (endpoint, region, addressing) = (try text("endpoint"), try text("region"), try text("addressing"))
        (credentialsFile, profile) = (try text("credentialsFile"), try text("profile"))
        (caFile, keyFile) = (try text("caFile"), try text("keyFile"))
        intervalSeconds = try number("intervalSeconds") ?? intervalSeconds
        retentionSeconds = try number("retentionSeconds") ?? retentionSeconds
        bytesPerSecond = try number("bytesPerSecond") ?? bytesPerSecond
        alarmAfterSeconds = try number("alarmAfterSeconds") ?? alarmAfterSeconds
        if let unknown = fields.keys.min() { throw .badRequest("unknown field '\(unknown)' in the body") }
    }
}
