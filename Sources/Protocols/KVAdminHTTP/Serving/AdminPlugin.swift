import HTTPTypes
package import Hummingbird
package import KVAccess
import KVAdminModel
package import KVBase
package import KVHTTP
import KVJSON
package import KVRequests
package import KVService
package import Logging
import NIOCore

/// Adds the rows of `AdminOperations` and the console to an HTTP server.
package struct AdminPlugin: HTTPPlugin {
    /// A callback that receives the encoded response to a forwarded request.
    package typealias RelayCompletion = @Sendable (Result<[UInt8], ServiceError>) -> Void
    /// Sends an encoded request to `answerRelayed` on another node.
    ///
    /// If it fails with `unavailable`, the request had no effect.
    package typealias Relay = @Sendable ([UInt8], NodeID, _ isChange: Bool, @escaping RelayCompletion) -> Void

    package let routes: [Route]
    /// Nil if this server cannot reach other nodes.
    let relay: Relay?
    /// Nil if this server never requires a login.
    let control: AccessControl?
    let logger: Logger
    private let handlers: [AdminHandler]
    private let console: Console

    /// Creates the plugin, which adds its own handlers for the store and the users to `handlers`.
    package init(
        service: any KeyValueService,
        handlers: [AdminHandler],
        authenticator: Authenticator?,
        users: (any AccessAdministration)?,
        relay: Relay?,
        servesConsole: Bool,
        logger: Logger
    ) {
        let keyspaces = EtcdKeyspaces(service)
        var handlers = handlers + StoreHandlers(logger: logger).all + keyspaces.handlers
        if let users, let authenticator { handlers += UserHandlers(users: users, authenticator: authenticator).all }
        (self.handlers, self.relay, self.logger, control) = (handlers, relay, logger, authenticator?.control)
        console = Console(service, keyspaces, authenticator, servesPage: servesConsole)
        routes = console.routes
    }

    package func administer(_ call: HTTPCall, _ endpoint: inout Endpoint) async throws(HTTPFailure) -> Response {
        let record = AuditRecord(
            user: call.user,
            principal: call.proven,
            address: call.address,
            requestID: call.requestID
        )
        return try await record.audit(call.request, in: logger) { () async throws(HTTPFailure) in
            if call.session?.isAdministrator != true {
                let mayBackUp = call.session?.principal?.mayBackUp == true
                let rights = AdminRights(user: call.user, mayBackUp: mayBackUp, control: control)
                if let denial = rights.denial(of: call.request.method, call.target.path) {
                    throw HTTPFailure(denial, leavingUnread: call.request)
                }
            }
            try call.refuseFragment()
            return try await answerOrForward(call, record, &endpoint)
        }
    }

    /// Answers a request on this node.
    func answer(
        _ call: HTTPCall,
        _ record: AuditRecord,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response {
        guard let path = AdminPath(call.target.path) else { return try await call.route(&endpoint) }
        endpoint = Endpoint(path.label)
        do {
            let row = try path.checkedRow(for: call.request.method, call.target)
            guard let handler = handlers.first(where: { $0.route === row }) else {
                throw HTTPFailure.notFound("this server has no handler for \(row.method.rawValue) \(row.path)")
            }
            if !handler.checksQuery { try call.target.check(row.parameters) }
            let result = try await handler.run(RoutedCall(http: call, record: record, pathValues: path.values(of: row)))
            return Self.response(result, to: row)
        } catch {
            throw HTTPFailure(thrown: error)
        }
    }

    private static func response(_ result: any Encodable, to row: AdminRoute) -> Response {
        let status = HTTPResponse.Status(code: row.status)
        if result is NoContent { return Response(status: status) }
        if let bytes = (result as? ChecksummedBytes)?.bytes {
            var buffer = ByteBufferAllocator().buffer(capacity: bytes.count + 4)
            buffer.writeInteger(CRC32C.checksum(bytes), endianness: .little)
            buffer.writeBytes(bytes)
            return Response(status, "application/octet-stream", buffer)
        }
        guard let wrapper = row.wrapper else { return .json(status, report: result) }
        return .json(status) { $0.field(wrapper, report: result) }
    }

    package func file(for request: Request, path: String) -> Response? {
        console.servesPage ? ConsoleFiles.response(to: request, path: path) : nil
    }

    package func hint(at path: String) -> String { console.servesPage ? ConsoleFiles.hint(at: path) : "" }

    package func loggedInUser(
        _ request: Request,
        _ control: AccessControl
    ) async throws(HTTPFailure) -> (Principal, LoginPassword)? { try await console.loggedInUser(request, control) }
}
