import KVAccess
import KVAdminModel
import KVBase
import KVEtcd
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore
import SwiftProtobuf

/// The calls of the services Cluster, Maintenance and Auth.
enum ClusterCalls {
    /// Lists the nodes that serve this keyspace.
    static func members(_ call: EtcdCall, _ request: ByteBuffer) {
        let name = call.server.settings.access.addressName
        call.server.service.status(
            completion: call.resuming { status in
                let nodes = [(status.node, status.addresses)] + status.advertisedPeers.map { ($0.id, $0.addresses) }
                let members = nodes.compactMap { node, addresses -> Etcdserverpb_Member? in
                    guard let id = UInt64(node), let url = addresses[name] else { return nil }
                    return .with {
                        ($0.id, $0.name, $0.clientUrls) = (id, "kv-\(id)", [url])
                        $0.isLearner = status.standbyNodes.contains(node)
                        $0.peerUrls = addresses["peer"].map { ["kv://\($0)"] } ?? []
                    }
                }
                answer(call) { _ in
                    Etcdserverpb_MemberListResponse.with { $0.members = members.sorted { $0.id < $1.id } }
                }
            }
        )
    }

    static func status(_ call: EtcdCall, _ request: ByteBuffer) {
        answer(call) { status in
            Etcdserverpb_StatusResponse.with {
                ($0.version, $0.storageVersion) = (EtcdSettings.version, EtcdSettings.version)
                // Report equal, nonzero sizes, because tools divide one by the other and defragment if they differ.
                let bytes = max(1, status.state.storedBytes)
                ($0.dbSize, $0.dbSizeInUse) = (bytes, bytes)
                ($0.leader, $0.raftTerm) = (status.leader?.rawValue ?? 0, status.term)
                ($0.raftIndex, $0.raftAppliedIndex) = (status.commitIndex, status.appliedIndex)
                if status.leader == nil { $0.errors.append(EtcdError.noLeader.message) }
                if status.isDiskFull { $0.errors.append("memberID:\(call.server.member.member) alarm:NOSPACE ") }
            }
        }
    }

    /// Alarms clear automatically, so deactivating one changes nothing.
    static func alarm(_ call: EtcdCall, _ message: ByteBuffer) throws {
        let request = try Etcdserverpb_AlarmRequest(message)
        guard request.action == .get || request.action == .deactivate else {
            throw EtcdError(.unimplemented, "kv: clients cannot raise alarms; 'kvctl status' shows the nodes' alarms")
        }
        answer(call) { status in
            Etcdserverpb_AlarmResponse.with {
                guard status.isDiskFull, request.action == .get, request.alarm != .corrupt else { return }
                $0.alarms = [.with { ($0.memberID, $0.alarm) = (call.server.member.member, .nospace) }]
            }
        }
    }

    /// The storage engine frees space by itself.
    static func defragment(_ call: EtcdCall, _ request: ByteBuffer) {
        answer(call) { _ in Etcdserverpb_DefragmentResponse() }
    }

    static func authStatus(_ call: EtcdCall, _ request: ByteBuffer) {
        let control = call.server.authenticator.control
        answer(call) { _ in
            Etcdserverpb_AuthStatusResponse.with {
                ($0.enabled, $0.authRevision) = (control.isRequired, control.current.revision)
            }
        }
    }

    static func authenticate(_ call: EtcdCall, _ message: ByteBuffer) throws {
        let (request, server, host) = (try Etcdserverpb_AuthenticateRequest(message), call.server, call.client.host)
        guard server.authenticator.control.isChecking else { throw EtcdError.loginOff }
        server.authenticator.prove(
            request.name,
            password: Array(request.password.utf8),
            from: host,
            completion: call.resuming { result in
                if case .failure = result {
                    let name = server.authenticator.knownName(request.name)
                    server.logger.notice("authentication failed", metadata: .keys([.address: host, .user: name]))
                }
                let credentials = Credentials.password(name: request.name, Array(request.password.utf8))
                server.tokens.issue(
                    for: try result.get(),
                    with: try server.authenticator.loginPassword(in: credentials),
                    completion: call.resuming { result in
                        let token = try result.get()
                        answer(call) { _ in Etcdserverpb_AuthenticateResponse.with { $0.token = token } }
                    }
                )
            }
        )
    }

    /// Sends a response whose header has the keyspace's current revision and term.
    ///
    /// The term must be real even here, because Patroni abandons a node whose term seems to have decreased.
    private static func answer(_ call: EtcdCall, _ response: @escaping @Sendable (EtcdStatus) -> any Message) {
        call.server.keyspace.status(
            completion: call.resuming { result in
                let status = try result.get()
                try call.send(
                    response(status),
                    at: EtcdReply(revision: status.state.revision, term: status.term, message: [])
                )
            }
        )
    }
}
