import KVAccess
import KVRequests
import KVTelemetry
import NIOHPACK

/// The request headers that affect a call; handlers see no others.
///
/// If a header is repeated, its first value counts.
struct CallHeaders: Sendable {
    private(set) var path = ""
    private(set) var authorization: String?
    private(set) var timeout: GRPCTimeout?
    /// The client's `x-request-id`, if it is valid.
    private(set) var requestID: String?
    /// If this is false, `HPACKHeaders.refusal(of:)` must check the call.
    private(set) var isSurelyValid = true
    private var session: String?
    private var sequence: String?
    private var token: String?
    private var redirect: String?

    init(_ headers: HPACKHeaders) {
        var (isPost, isGRPC) = (false, false)
        for (name, value, _) in headers {
            switch name {
            case ":path": path = value
            case ":method": isPost = value == "POST"
            case "content-type":
                if value == "application/grpc" || value == "application/grpc+proto" {
                    isGRPC = true
                } else {
                    isSurelyValid = false
                }
            // Every call has these headers, so this case saves the comparisons below.
            case ":scheme", ":authority", "te", "user-agent": break
            case "authorization": authorization = authorization ?? value
            case "grpc-timeout":
                if let valid = GRPCTimeout(value) { timeout = timeout ?? valid } else { isSurelyValid = false }
            case "grpc-encoding": if value != "identity" { isSurelyValid = false }
            case "x-request-id": requestID = requestID ?? value
            case "kv-session": session = session ?? value
            case "kv-sequence": sequence = sequence ?? value
            case "idempotency-key": token = token ?? value
            case "kv-redirect": redirect = redirect ?? value
            default: break
            }
        }
        if !isPost || !isGRPC { isSurelyValid = false }
        if let given = requestID, !RequestID.isOne(given) { requestID = nil }
    }

    var safety: RetrySafety {
        get throws(GRPCFailure) {
            do throws(ServiceError) {
                return try RetrySafety(session: session, sequence: sequence, token: token)
            } catch {
                throw GRPCFailure(error)
            }
        }
    }

    /// Whether a follower should redirect the client to the shard's leader instead of forwarding the request.
    var redirects: Bool {
        get throws(GRPCFailure) {
            switch redirect {
            case nil, "false": return false
            case "true": return true
            case let other?: throw .badRequest("kv-redirect is '\(other)'; expected true or false")
            }
        }
    }
}
