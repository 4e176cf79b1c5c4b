import KVBase
import KVConfiguration
import KVNodeCore
import KVPeer
import KVReplication
import KVTLS
import KVTransport
import Logging
import NIOCore

/// Joins a cluster, by polling its members until one of them tells this node which replicas to host.
struct Joining {
    private let configuration: NodeConfiguration
    private let settings: NodeSettings
    private let environment: NodeEnvironment
    private let contexts: TLSContexts?
    private let group: any EventLoopGroup
    private let log: Logger

    private static let pause = Duration.milliseconds(300)

    init(
        _ configuration: NodeConfiguration,
        _ settings: NodeSettings,
        _ environment: NodeEnvironment,
        _ contexts: TLSContexts?,
        _ group: any EventLoopGroup,
        _ log: Logger
    ) {
        self.configuration = configuration
        self.settings = settings
        self.environment = environment
        self.contexts = contexts
        self.group = group
        self.log = log
    }

    /// Returns a member's answer; nil if no member was given or the node has already joined.
    /// - Throws: an error for the operator if the node can never join.
    func plan(asking texts: [String]) async throws -> JoinAnswer? {
        guard !texts.isEmpty else { return nil }
        var addresses = try texts.map { text in
            guard let address = PeerAddress(text) else { throw NodeError("--join \(text): expected host:port") }
            return address
        }
        var identity: NodeIdentity?
        switch try DataDirectory.joinProgress(settings, environment.fileSystem) {
        case .done:
            log.info("the node is already a member: --join is ignored")
            return nil
        case .begun(let known): identity = known
        case .fresh: break
        }
        var told: [PeerAddress: String] = [:]
        while true {
            for address in addresses {
                let answer: JoinAnswer
                do {
                    let hello = DataDirectory.joinHello(settings, identity)
                    answer = try await JoinCall.ask(
                        address,
                        hello,
                        on: group,
                        settings: configuration.peerSettings(contexts)
                    )
                    .get()
                } catch {
                    tell("no answer: \(error)", of: address, &told)
                    continue
                }
                guard !answer.members.isEmpty else {
                    tell(answer.text, of: address, &told)
                    continue
                }
                if identity == nil || identity?.cluster != answer.cluster {
                    identity = try DataDirectory.beginJoin(settings, cluster: answer.cluster, environment)
                }
                for member in answer.members where member.node != settings.node {
                    guard let other = PeerAddress(member.address), !addresses.contains(other) else { continue }
                    addresses.append(other)
                }
                switch answer.state {
                case .placed:
                    log.info("joining", metadata: ["cluster": "\(answer.cluster)", "replicas": "\(answer.replicas)"])
                    return answer
                case .refused: throw NodeError("the cluster refuses this node: \(answer.text)")
                case .unknown: tell(answer.text, of: address, &told)
                }
            }
            try await Task.sleep(for: Self.pause)
        }
    }

    /// Logs why the node is waiting, unless this member gave the same reason last time.
    private func tell(_ text: String, of member: PeerAddress, _ told: inout [PeerAddress: String]) {
        guard told.updateValue(text, forKey: member) != text else { return }
        log.notice("waiting to join: \(text)")
    }
}
