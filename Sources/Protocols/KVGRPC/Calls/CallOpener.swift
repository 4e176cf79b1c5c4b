import KVAccess
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOHPACK

/// Checks the headers and the credentials of a new call, and gives the call its method's handler.
///
/// No message is read before the login. An unauthenticated client can therefore make the server buffer only one
/// flow-control window per call.
struct CallOpener: Sendable {
    private static let missingCredentials = ServiceError(
        .unauthenticated,
        "authentication required: send Basic or Bearer credentials in 'authorization'"
    )

    let server: GRPCServerContext
    let connections: LoopConnections

    func open(_ stream: CallStream, _ fields: HPACKHeaders) {
        let headers = CallHeaders(fields)
        if !headers.isSurelyValid, let refusal = HPACKHeaders.refusal(of: fields) { return stream.finish(refusal) }
        guard let method = GRPCMethod.byPath[headers.path] else {
            return stream.refuse(.unimplemented, "Requested RPC isn't implemented by this server.")
        }
        stream.mayBeSilent = method.isDuplex
        if stream.isInputOver { return method.isDuplex ? stream.finish(.good) : stream.refuseWithoutMessage() }
        let (control, connection) = (server.authenticator?.control, GRPCConnection(channel: stream.connection.channel))
        let session = ClientSession(server.service, control, isForOneRequest: true, connection: connection)
        let call = OneCall(method: method, session: session, headers: headers, startedAt: stream.startedAt)
        if let authenticator = server.authenticator, authenticator.control.isChecking, !method.isOpen,
            authenticator.examines(headers.authorization)
        {
            guard let principal = headers.authorization.flatMap(authenticator.proven) else {
                return logIn(call, on: stream, authenticator)
            }
            session.begin(as: principal)
        }
        start(call, on: stream)
    }

    private func start(_ call: OneCall, on stream: CallStream) {
        switch call.method {
        case .get, .put, .delete, .increment, .batch, .readElements, .replaceElements, .addElements, .removeElements,
            .popElements, .incrementElement:
            stream.handler = RequestCall(call, stream, self)
        case .pipeline: PipelineCall(call, stream, server).start()
        case .reflection: ReflectionCall(call, stream, server).start()
        case .openSession: stream.handler = TaskCall(call, stream, self, answer: server.openSession)
        case .keepSession: stream.handler = TaskCall(call, stream, self, answer: server.keepSession)
        case .endSession: stream.handler = TaskCall(call, stream, self, answer: server.endSession)
        case .check: stream.handler = TaskCall(call, stream, self, answer: server.health.check)
        case .watch: stream.handler = TaskCall(call, stream, self, send: server.health.watch)
        case .watchChanges: stream.handler = TaskCall(call, stream, self, send: server.watch)
        case .scan: stream.handler = TaskCall(call, stream, self, send: server.scan)
        }
    }

    /// Verifies credentials that are not cached.
    ///
    /// The stream has no handler meanwhile, and keeps its input.
    private func logIn(_ call: OneCall, on stream: CallStream, _ authenticator: Authenticator) {
        let address = stream.connection.channel.remoteAddress?.ipAddress ?? "unknown"
        let (field, waiting) = (call.headers.authorization, NIOLoopBound(stream, eventLoop: connections.loop))
        connections.run {
            do throws(ServiceError) {
                guard let field else { throw Self.missingCredentials }
                call.session.begin(as: try await authenticator.prove(Credentials(authorization: field), from: address))
                connections.loop.execute { resume(call, on: waiting.value) }
            } catch {
                let user = authenticator.knownName(inField: field ?? "")
                server.logger.notice("authentication failed", metadata: .keys([.address: address, .user: user]))
                connections.loop.execute { server.end(call, on: waiting.value, GRPCFailure(error)) }
            }
        }
    }

    /// Starts the call, and tells its handler what has happened during the login.
    private func resume(_ call: OneCall, on stream: CallStream) {
        guard !stream.hasEnded else { return }
        start(call, on: stream)
        if stream.connection.isServerStopping { stream.handler?.serverIsStopping() }
        stream.handler?.inputArrived()
    }
}
