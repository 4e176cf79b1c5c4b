import KVAdminModel
import KVBase
import KVConfiguration
import KVNode
import KVRequests
import KVService
import KVTelemetry
import Logging
import Synchronization

/// Serves operators' requests to change settings at runtime and to compact.
final class Operations: OperationsService {
    private let node: Node
    private let log: Logger
    private let state: Mutex<State>

    private struct State {
        var loaded: LoadedConfiguration
        /// Callbacks for configuration changes, which receive the old and the new configuration.
        var followers: [@Sendable (NodeConfiguration, NodeConfiguration) -> Void] = []
    }

    init(_ loaded: LoadedConfiguration, _ node: Node, _ log: Logger) {
        state = Mutex(State(loaded: loaded))
        self.node = node
        self.log = log
    }

    /// Observes the part of the configuration that `part` selects, and calls `body` for each change, in order.
    ///
    /// `body` runs under a lock, so it should only store values.
    func follow<Part: Equatable & SendableMetatype>(
        _ part: @escaping @Sendable (NodeConfiguration) -> Part,
        _ body: @escaping @Sendable (Part) -> Void
    ) {
        state.withLock {
            $0.followers.append { old, new in
                let changed = part(new)
                if changed != part(old) { body(changed) }
            }
        }
    }

    var settings: [NodeSetting] {
        // `kvctl log-level` bypasses the configuration, so read the level in effect.
        let level = LogLevelControl.shared.level.rawValue
        return state.withLock { $0.loaded.shown }.map { setting in
            let isOther = setting.path == "logging.level" && setting.value != level
            return NodeSetting(
                name: setting.path,
                value: isOther ? level : setting.value,
                origin: isOther ? Origin.live.description : setting.origin,
                live: setting.isLive
            )
        }
    }

    func changeSetting(_ name: String, to value: String) throws(ServiceError) -> NodeSetting {
        let refusal = state.withLock { state -> ServiceError? in
            do throws(LoadedConfiguration.ChangeError) {
                let old = state.loaded.configuration
                state.loaded = try state.loaded.changing(name, to: value)
                // Notifying under the lock keeps concurrent changes in order.
                for follow in state.followers { follow(old, state.loaded.configuration) }
                // Always sets the level, because `kvctl log-level` may have changed it without changing the
                // configuration.
                if name == "logging.level" { LogLevelControl.shared.level = state.loaded.configuration.loggerLevel }
                return nil
            } catch {
                return Self.refusal(name, error)
            }
        }
        if let refusal { throw refusal }
        log.notice("a setting was changed", metadata: ["setting": "\(name)", "value": "\(value)"])
        guard let changed = settings.first(where: { $0.name == name }) else {
            throw ServiceError(.internalError, "the setting \(name) was changed, but cannot be read back")
        }
        return changed
    }

    private static func refusal(_ name: String, _ error: LoadedConfiguration.ChangeError) -> ServiceError {
        switch error {
        case .unknown(let nearest):
            let hint = nearest.map { "; nearest: \($0)" } ?? ""
            return ServiceError(.notFound, "there is no setting '\(name)'\(hint)")
        case .isFixed where name == "placement.replicas":
            let remedy = "run 'kvctl placement on --replicas N' instead"
            return ServiceError(.conflict, "\(name) is read only when the cluster is created; \(remedy)")
        case .isFixed:
            let live = LoadedConfiguration.livePaths.ordered().joined(separator: ", ")
            return ServiceError(.conflict, "\(name) cannot change without a restart; these settings can: \(live)")
        case .wrong(let text): return ServiceError(.badRequest, text)
        }
    }

    func compact(
        _ shard: ShardID?,
        completion: @escaping @Sendable (Result<[CompactedShard], ServiceError>) -> Void
    ) {
        node.compact(shard, completion: completion)
    }
}
