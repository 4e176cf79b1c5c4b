import GRPCCore
import KVAccess
import NIOHPACK

/// Checks the headers of a new call, and chooses its handler.
struct CallOpener {
    let server: GRPCServerContext
    let connections: LoopConnections

    func open(_ stream: CallStream, _ headers: HPACKHeaders) {
        guard !stream.isInputOver, let call = PlainCall(headers), let session = session(for: call, on: stream) else {
            return openTask(stream, headers)
        }
        if call.method == .pipeline {
            stream.mayBeSilent = true
            PlainPipeline(server, session, stream).start()
        } else {
            stream.handler = PlainUnaryCall(call, headers, session, stream, self)
        }
    }

    /// Lets grpc-swift serve a call, including the input that has already arrived.
    func openTask(_ stream: CallStream, _ headers: HPACKHeaders) {
        if let refusal = HPACKHeaders.refusal(of: headers) { return stream.finish(refusal) }
        let path = headers.first(name: ":path") ?? ""
        stream.mayBeSilent = path.hasSuffix("/Pipeline") || path.hasSuffix("/ServerReflectionInfo")
        guard path.first == "/", let slash = path.lastIndex(of: "/"), slash > path.startIndex else {
            return stream.refuse(.unimplemented, "the path names no service and method")
        }
        if stream.isInputOver, !stream.hasInput {
            if stream.mayBeSilent { return stream.finish(.good) }
            if GRPCMethod.allCases.contains(where: { $0.path == path }) { return stream.refuseWithoutMessage() }
        }
        let descriptor = MethodDescriptor(
            fullyQualifiedService: String(path[..<slash].dropFirst()),
            method: String(path[slash...].dropFirst())
        )
        let call = TaskCall(descriptor, headers, stream)
        stream.handler = call
        connections.run(call)
    }

    /// The caller's session; nil if the credentials are missing, wrong or not cached.
    private func session(for call: PlainCall, on stream: CallStream) -> ClientSession? {
        let (control, connection) = (server.authenticator?.control, GRPCConnection.channel(stream.connection.channel))
        let session = ClientSession(server.service, control, isForOneRequest: true, connection: connection)
        guard let authenticator = server.authenticator, authenticator.control.isChecking,
            authenticator.examines(call.authorization)
        else { return session }
        guard let principal = call.authorization.flatMap(authenticator.proven) else { return nil }
        session.begin(as: principal)
        return session
    }
}
