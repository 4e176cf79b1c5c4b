import Hummingbird
import HummingbirdTesting
import KVAccess
import KVAdminHTTP
import KVBase
import KVFakeService
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore
import NIOPosix

@testable import KVHTTP

/// An HTTP response, with its body as text.
struct Answer: Sendable {
    var status: Int
    var headers: HTTPFields
    var body: String
}

/// Sends requests to a server without a socket.
struct HTTPHarness: Sendable {
    let service: FakeService
    let registry: MetricRegistry
    let client: any TestClientProtocol
    let server: HTTPServer
    let plugin: AdminPlugin

    static func run(
        admin: FakeAdmin? = nil,
        limits: RequestLimits = RequestLimits(),
        settings: HTTPSettings = HTTPSettings(),
        authenticator: Authenticator? = nil,
        users: (any AccessAdministration)? = nil,
        commands: (any CommandRunner)? = nil,
        relay: AdminPlugin.Relay? = nil,
        _ body: @escaping @Sendable (HTTPHarness) async throws -> Void
    ) async throws {
        let service = FakeService(limits: limits)
        let registry = MetricRegistry()
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let plugin = AdminPlugin(
            service: service,
            handlers: admin?.handlers ?? [],
            authenticator: authenticator,
            users: users,
            relay: relay,
            servesConsole: settings.servesConsole,
            logger: logger
        )
        let server = HTTPServer(
            service: service,
            authenticator: authenticator,
            commands: commands,
            plugin: plugin,
            settings: settings,
            metrics: registry,
            on: MultiThreadedEventLoopGroup.singleton,
            host: "127.0.0.1",
            port: 0,
            logger: logger
        )
        try await server.application.test(.router) { client in
            try await body(
                HTTPHarness(service: service, registry: registry, client: client, server: server, plugin: plugin)
            )
        }
    }

    @discardableResult
    func send(
        _ method: HTTPRequest.Method,
        _ target: String,
        _ headers: HTTPFields = [:],
        body: String? = nil
    ) async throws -> Answer {
        var headers = headers
        if let body, headers[.transferEncoding] == nil { headers[.contentLength] = String(body.utf8.count) }
        return try await client.execute(
            uri: target,
            method: method,
            headers: headers,
            body: body.map { ByteBuffer(string: $0) }
        ) { response in
            Answer(
                status: response.status.code,
                headers: response.headers,
                body: String(buffer: response.body)
            )
        }
    }
}
