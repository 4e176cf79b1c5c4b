import KVAdminModel
import KVBase
import KVConfiguration
import KVNode
import KVRequests
import KVService
import KVTelemetry
import Logging
import Synchronization

/// Serves operators' requests to change settings and to compact, and applies the cluster-wide settings from group 0.
final class Operations: Sendable {
    private struct State {
        var running: RunningConfiguration
        var stored = StoredSettings()
        /// Callbacks for configuration changes, which receive the old and the new configuration.
        var followers: [@Sendable (NodeConfiguration, NodeConfiguration) -> Void] = []
    }

    private static let levelName = "logging.level"

    private let node: Node
    private let log: Logger
    private let started: NodeConfiguration
    private let state: Mutex<State>

    /// Must be called before the node starts, so that the cluster-wide settings on its disk apply from the beginning.
    init(_ loaded: LoadedConfiguration, _ node: Node, _ log: Logger) {
        state = Mutex(State(running: RunningConfiguration(loaded)))
        started = loaded.configuration
        self.node = node
        self.log = log
        follow(\.self) { node.follow($0.nodeSettings) }
        follow(\.placementSettings) { node.setPlacementSettings($0) }
        node.clusterService?.observe(record: StoredSettings.recordName) { [weak self] in self?.adopt($0) }
    }

    /// Calls `body` for each change of the part of the configuration that `part` selects, in order.
    ///
    /// If the part has changed since the process started, the first call is immediate. `body` runs under a lock, so it
    /// should only store values.
    func follow<Part: Equatable & SendableMetatype>(
        _ part: @escaping @Sendable (NodeConfiguration) -> Part,
        _ body: @escaping @Sendable (Part) -> Void
    ) {
        let follower: @Sendable (NodeConfiguration, NodeConfiguration) -> Void = { old, new in
            let changed = part(new)
            if changed != part(old) { body(changed) }
        }
        state.withLock {
            follower(started, $0.running.configuration)
            $0.followers.append(follower)
        }
    }

    var handlers: [AdminHandler] {
        [
            AdminHandler(\.node.settings) { _ in self.state.withLock { $0.running.shown }.map(Self.report) },
            AdminHandler(\.node.changeSetting) { try await self.set($0.query, isReset: false) },
            AdminHandler(\.node.resetSetting) { try await self.set($0.query, isReset: true) },
            AdminHandler(\.node.compact) { call in
                let shard = try call.query.number("shard").map { (number: UInt32) in ShardID(number) }
                return try await awaitResult { self.node.compact(shard, completion: $0) }
            },
        ]
    }

    private func set(_ query: any QueryParameters, isReset: Bool) async throws -> [NodeSetting] {
        let (value, persists) = (query.text("value"), try query.flag("persist"))
        guard let name = query.text("name"), value != nil || isReset else {
            throw ServiceError(.badRequest, isReset ? "'name' is required" : "'name' and 'value' are required")
        }
        return [try await persists ? storeSetting(name, as: value) : changeSetting(name, to: value)]
    }

    /// Changes a setting until the process ends; a nil value undoes such a change.
    private func changeSetting(_ name: String, to value: String?) throws(ServiceError) -> NodeSetting {
        do {
            try state.withLock { state throws(RunningConfiguration.ChangeError) in
                var next = state.running
                try next.change(name, to: value)
                publish(next, renewed: [name], &state)
            }
        } catch {
            throw Self.refusal(name, error)
        }
        let changed = setting(name)
        log.notice("a setting was changed", metadata: ["setting": "\(name)", "value": "\(changed.value ?? "")"])
        return changed
    }

    /// Stores a setting for the whole cluster; a nil value removes the stored one.
    private func storeSetting(_ name: String, as value: String?) async throws(ServiceError) -> NodeSetting {
        guard let cluster = node.clusterService else { throw ServiceError(.unavailable, "this node has no cluster") }
        let running = state.withLock { $0.running }
        do {
            try await cluster.change(record: StoredSettings.recordName) { bytes in
                var stored = try StoredSettings(decoding: bytes)
                do throws(RunningConfiguration.ChangeError) {
                    stored.set(name, to: try running.checkStoring(name, as: value, among: stored.values))
                } catch {
                    throw Self.refusal(name, error)
                }
                return stored.encoded
            }
        } catch {
            throw error as? ServiceError ?? ServiceError(.internalError, "cannot store \(name): \(error)")
        }
        return setting(name)
    }

    private func adopt(_ record: [UInt8]) {
        guard let stored = try? StoredSettings(decoding: record) else {
            let text = "this node cannot read the settings that the cluster stores, and keeps its own: upgrade it"
            return node.setHostAlarm(.settingRefused, text)
        }
        let renewed = state.withLock { state in
            let renewed = stored.names(changedSince: exchange(&state.stored, with: stored))
            var next = state.running
            next.adopt(stored.values, renewed: renewed)
            publish(next, renewed: renewed, &state)
            return renewed
        }
        for name in renewed.ordered() {
            let value = stored.values[name] ?? "none"
            log.notice("following a setting of the cluster", metadata: ["setting": "\(name)", "stored": "\(value)"])
        }
    }

    /// Puts a configuration into effect; the caller's lock keeps concurrent changes in order.
    private func publish(_ next: RunningConfiguration, renewed: Set<String>, _ state: inout State) {
        let old = exchange(&state.running, with: next).configuration
        for follow in state.followers { follow(old, next.configuration) }
        // `kvctl log-level` may have changed the level without changing the configuration.
        if renewed.contains(Self.levelName) { LogLevelControl.shared.level = next.configuration.loggerLevel }
        let problems = next.problems.ordered { $0.key < $1.key }.map { "the cluster's \($0.key) (\($0.value))" }
        let text =
            "this node does not use \(problems.joined(separator: " and ")): correct its configuration, upgrade it, or"
            + " run 'kvctl config unset'"
        node.setHostAlarm(.settingRefused, problems.isEmpty ? nil : text)
    }

    private func setting(_ name: String) -> NodeSetting { Self.report(state.withLock { $0.running.shown(name) }) }

    private static func report(_ setting: ShownSetting) -> NodeSetting {
        // `kvctl log-level` bypasses the configuration, so read the level in effect.
        let level = LogLevelControl.shared.level.rawValue
        let isOther = setting.path == levelName && setting.value != level
        return NodeSetting(
            name: setting.path,
            value: isOther ? level : setting.value,
            origin: (isOther ? .live : setting.origin).description,
            live: setting.isLive,
            stored: setting.stored,
            problem: setting.problem
        )
    }

    private static func refusal(_ name: String, _ error: RunningConfiguration.ChangeError) -> ServiceError {
        let code: ServiceError.Code =
            switch error {
            case .unknown: .notFound
            case .isFixed: .conflict
            case .wrong: .badRequest
            }
        return ServiceError(code, error.text(about: name))
    }
}
