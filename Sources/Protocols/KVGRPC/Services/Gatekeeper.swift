import GRPCCore
import KVAccess
import KVRequests
import NIOCore

/// Authenticates a call before its message is read.
///
/// An unauthenticated client can therefore make the server buffer only one flow-control window per call.
struct Gatekeeper: ServerInterceptor {
    /// The session of the current call; nil if the call needs no login.
    @TaskLocal static var admitted: ClientSession?

    let server: GRPCServerContext

    func intercept<Input: Sendable, Output: Sendable>(
        request: StreamingServerRequest<Input>,
        context: ServerContext,
        next:
            @Sendable (StreamingServerRequest<Input>, ServerContext) async throws -> StreamingServerResponse<Output>
    ) async throws -> StreamingServerResponse<Output> {
        guard let authenticator = server.authenticator, authenticator.control.isChecking,
            authenticator.examines(request.metadata.first("authorization")),
            let method = GRPCMethod(context.descriptor), !method.isOpen
        else { return try await next(request, context) }
        let started = NIODeadline.now()
        let session: ClientSession
        do throws(GRPCFailure) {
            session = try await prove(request.metadata, context, authenticator)
        } catch {
            return StreamingServerResponse(error: server.refused(method, request.metadata, error, since: started))
        }
        return try await Self.$admitted.withValue(session) { try await next(request, context) }
    }

    private func prove(
        _ metadata: Metadata,
        _ context: ServerContext,
        _ authenticator: Authenticator
    ) async throws(GRPCFailure) -> ClientSession {
        let address = Self.host(of: context.remotePeer)
        let connection = GRPCConnection.peer(context.remotePeer)
        let session = ClientSession(
            server.service,
            authenticator.control,
            isForOneRequest: true,
            connection: connection
        )
        let field = metadata.first("authorization")
        do throws(ServiceError) {
            guard let field else { throw Self.isMissing }
            session.begin(as: try await authenticator.prove(Credentials(authorization: field), from: address))
        } catch {
            server.logger.notice(
                "authentication failed",
                metadata: .keys([.address: address, .user: authenticator.knownName(inField: field ?? "")])
            )
            throw GRPCFailure(error)
        }
        return session
    }

    /// The error for a client without credentials.
    static let isMissing = ServiceError(
        .unauthenticated,
        "authentication required: send Basic or Bearer credentials in 'authorization'"
    )

    /// The host in a peer address such as `ipv4:10.0.0.1:4711`.
    static func host(of peer: String) -> String {
        let parts = peer.split(separator: ":", maxSplits: 1)
        guard parts.count == 2, let colon = parts[1].lastIndex(of: ":") else { return peer }
        return String(parts[1][..<colon].filter { $0 != "[" && $0 != "]" })
    }
}
