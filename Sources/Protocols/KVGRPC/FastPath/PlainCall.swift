import NIOHPACK

/// The head of a call as nearly all are: one request and one answer, or a pipeline, and nothing in the metadata that changes either.
///
/// What has a session, a compression or metadata that is not known to change nothing is none; gRPC's own server answers that, and every other call.
struct PlainCall {
    /// A call on one key, or Pipeline.
    let method: GRPCMethod
    /// The `authorization` field.
    private(set) var authorization: String?
    /// The client's deadline, as `grpc-timeout` says it.
    private(set) var timeout: GRPCTimeout?

    private static let methods = Dictionary(
        uniqueKeysWithValues: [
            GRPCMethod.get, .put, .delete, .increment, .pipeline, .readElements, .replaceElements, .addElements,
            .removeElements, .popElements, .incrementElement,
        ].map { ($0.path, $0) }
    )
    private static let ignored: Set<String> = [
        ":authority", ":scheme", "user-agent", "accept-encoding", "grpc-accept-encoding",
    ]

    /// Reads a call's head; nil where it is not that plain, or wrong.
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
            default: guard Self.ignored.contains(name) else { return nil }
            }
        }
        guard let method, isPost, isGRPC, hasTrailers else { return nil }
        // Nobody counts on the end of a stream: gRPC's own server has the timer for it.
        if method == .pipeline, timeout != nil { return nil }
        self.method = method
    }
}
