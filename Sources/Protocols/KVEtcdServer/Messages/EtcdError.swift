import KVEtcd
import KVGRPC
import KVRequests

/// The status of a failed call.
///
/// Clients compare etcd's texts as strings; kv's own texts start with `kv:`.
struct EtcdError: Error, Equatable {
    let code: GRPCStatus.Code
    let message: String

    init(_ code: GRPCStatus.Code, _ message: String) { (self.code, self.message) = (code, message) }

    static let noLeader = EtcdError(.unavailable, "etcdserver: no leader")
    static let timedOut = EtcdError(.unavailable, "etcdserver: request timed out")
    static let stopped = EtcdError(.unavailable, "etcdserver: server stopped")
    static let tooManyRequests = EtcdError(.resourceExhausted, "etcdserver: too many requests")
    static let invalidSort = EtcdError(.invalidArgument, "etcdserver: invalid sort option")
    static let malformed = EtcdError(.internalError, "grpc: error unmarshalling request: invalid protobuf")

    static let userEmpty = EtcdError(.invalidArgument, "etcdserver: user name is empty")
    static let loginFailed = EtcdError(
        .invalidArgument,
        "etcdserver: authentication failed, invalid user ID or password"
    )
    static let loginOff = EtcdError(.failedPrecondition, "etcdserver: authentication is not enabled")
    static let invalidToken = EtcdError(.unauthenticated, "etcdserver: invalid auth token")
    static let denied = EtcdError(.permissionDenied, "etcdserver: permission denied")

    static func messageTooLarge(_ bytes: Int, bytesMax: Int) -> EtcdError {
        EtcdError(.resourceExhausted, "grpc: received message larger than max (\(bytes) vs. \(bytesMax))")
    }

    /// Converts the errors of the keyspace, the node and the transport; any other error comes from a decoder.
    init(_ error: any Error) {
        switch error {
        case let error as EtcdError: self = error
        case EtcdFailure.refused(let refusal), let refusal as EtcdRefusal:
            self.init(GRPCStatus.Code(rawValue: refusal.statusCode) ?? .unknown, refusal.message)
        case EtcdFailure.failed(let error), let error as ServiceError: self = Self.converting(error)
        case let error as GRPCStatus: self.init(error.code, error.message)
        default: self = .malformed
        }
    }

    private static func converting(_ error: ServiceError) -> EtcdError {
        switch error.code {
        case .noLeader: .noLeader
        case .notLeader, .moving: EtcdError(.unavailable, "etcdserver: leader changed")
        case .timeout, .unknownOutcome: .timedOut
        case .overloaded: .tooManyRequests
        case .diskFull: EtcdError(.resourceExhausted, "etcdserver: mvcc: database space exceeded")
        case .tooLarge: EtcdError(EtcdRefusal.requestTooLarge)
        case .corruption: EtcdError(.dataLoss, "etcdserver: corrupt cluster")
        case .unauthenticated: .loginFailed
        case .permissionDenied: .denied
        case .unavailable: EtcdError(.unavailable, "kv: \(error.message)")
        case .badRequest: EtcdError(.invalidArgument, "kv: \(error.message)")
        case .notFound, .conflict: EtcdError(.failedPrecondition, "kv: \(error.message)")
        default: EtcdError(.internalError, "kv: \(error.message)")
        }
    }
}
