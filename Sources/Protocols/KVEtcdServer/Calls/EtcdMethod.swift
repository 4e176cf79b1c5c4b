import KVEtcd
import NIOCore
import SwiftProtobuf

/// A method that the listener serves.
final class EtcdMethod: Sendable {
    typealias Serve = @Sendable (EtcdCall, ByteBuffer) throws -> Void

    enum Shape {
        /// One request and one response.
        case unary(Serve)
        /// One request and a stream of responses.
        case following(Serve)
        /// A stream in each direction.
        case duplex(@Sendable (EtcdCall) -> any LastingCall)
    }

    /// The path in gRPC.
    let path: String
    /// The paths in the JSON gateway, after the version.
    let gatewayPaths: [String]
    let request: any Message.Type
    let response: any Message.Type
    let shape: Shape
    let needsLogin: Bool

    init(
        _ path: String,
        _ gatewayPaths: String...,
        types: (any Message.Type, any Message.Type),
        needsLogin: Bool = true,
        _ shape: Shape
    ) {
        (self.path, self.gatewayPaths, self.needsLogin, self.shape) = (path, gatewayPaths, needsLogin, shape)
        (request, response) = types
    }

    var name: String { String(path.split(separator: "/")[1]) }
    var number: Int { Int(bitPattern: ObjectIdentifier(self)) }
    var isUnary: Bool { if case .unary = shape { true } else { false } }
    var isDuplex: Bool { if case .duplex = shape { true } else { false } }

    /// Converts an error to the call's status.
    ///
    /// As in etcd, the Lock and Election services keep a refusal's text, but report its code as `unknown`. An overloaded
    /// node ends a duplex call as `unavailable`, because etcd's Go client would otherwise give up its watches.
    func status(for error: any Error) -> EtcdError {
        if isDuplex, EtcdError(error) == .tooManyRequests {
            return EtcdError(.unavailable, "kv: the node has no memory left for this stream; open it again")
        }
        guard case EtcdFailure.refused(let refusal) = error, path.hasPrefix("/v3") else { return EtcdError(error) }
        return EtcdError(.unknown, refusal.message)
    }

    static let byPath = Dictionary(uniqueKeysWithValues: all.map { ($0.path, $0) })
    static let byGatewayPath = Dictionary(
        uniqueKeysWithValues: all.flatMap { method in method.gatewayPaths.map { ($0, method) } }
    )

    /// The path prefixes of unimplemented methods, in gRPC and in the gateway, and the command to use instead.
    private static let alternatives = [
        ("Cluster/Member", "cluster/member/", "kvctl member"),
        ("Maintenance/MoveLeader", "maintenance/transfer-leadership", "kvctl member transfer-leader"),
        ("Maintenance/Snapshot", "maintenance/snapshot", "etcdctl snapshot save"),
        ("Maintenance/Hash", "maintenance/hash", "kvctl digest"),
        ("Auth/User", "auth/user/", "kvctl user"), ("Auth/Role", "auth/role/", "kvctl user grant"),
        ("Auth/Auth", "auth/", "kvctl auth"),
    ]

    /// The error for an unimplemented method; it names the command to use instead, if there is one.
    static func leftOut(_ path: String) -> EtcdError {
        let command = alternatives.first { path.hasPrefix("/etcdserverpb." + $0.0) || path.hasPrefix($0.1) }?.2
        let advice = command.map { "use '\($0)'" } ?? "see docs/use/etcd.md"
        return EtcdError(.unimplemented, "kv: \(path.prefix(128)) is not implemented; \(advice)")
    }
}
