import NIOHPACK

/// The headers of a call that qualifies for the fast path: a unary call or a pipeline, without special metadata.
///
/// grpc-swift handles all other calls, including those with a session, compression or unknown metadata.
struct PlainCall {
    /// A unary method on one key, or `Pipeline`.
    let method: GRPCMethod
    /// The `authorization` field.
    private(set) var authorization: String?
    /// The client's deadline, from `grpc-timeout`.
    private(set) var timeout: GRPCTimeout?

    private static let methods = Dictionary(
        uniqueKeysWithValues: [
            GRPCMethod.get, .put, .delete, .increment, .pipeline, .readElements, .replaceElements, .addElements,
            .removeElements, .popElements, .incrementElement,
        ].map { ($0.path, $0) }
    )

    /// Returns nil if the headers are invalid or do not qualify for the fast path.
    init?(_ headers: HPACKHeaders) {
        var (method, isPost, isGRPC, hasTrailers) = (GRPCMethod?.none, false, false, false)
        for (name, value, _) in headers {
            switch name {
            case ":path": method = Self.methods[value]
            case ":method": isPost = value == "POST"
            case "content-type": isGRPC = value == "application/grpc" || value == "application/grpc+proto"
            case "te": hasTrailers = value == "trailers"
            case "authorization" where authorization == nil: authorization = value
            case "grpc-timeout" where timeout == nil:
                guard let timeout = GRPCTimeout(value) else { return nil }
                self.timeout = timeout
            case ":authority", ":scheme", "user-agent", "accept-encoding", "grpc-accept-encoding": break
            default: return nil
            }
        }
        guard let method, isPost, isGRPC, hasTrailers else { return nil }
        // The fast path has no deadline timer for streams, so grpc-swift handles this call.
        if method == .pipeline, timeout != nil { return nil }
        self.method = method
    }
}
