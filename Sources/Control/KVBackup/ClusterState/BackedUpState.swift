import KVBase
package import KVController
import KVService

/// The users, lasting settings and eviction rules in a backup.
package struct BackedUpState: Sendable, Equatable {
    /// A summary of the state, without any secret.
    package struct Summary: Encodable, Equatable, Sendable {
        package let users: Int
        package let tokens: Int
        package let loginRequired: Bool
        package let settings: [String: String]
        package let evictionRules: Int

        /// One line, such as "2 users, 1 token, logins required, 0 eviction rules, no lasting settings".
        package var text: String {
            func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }
            let pairs = settings.ordered { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
            return [
                counted(users, "user"), counted(tokens, "token"),
                loginRequired ? "logins required" : "logins required if the restored nodes set auth.required",
                counted(evictionRules, "eviction rule"),
                pairs.isEmpty ? "no lasting settings" : "lasting settings " + pairs.joined(separator: " "),
            ].joined(separator: ", ")
        }
    }

    private var saved: SavedClusterState
    private let settings: StoredSettings
    /// How the state differs from the saved one.
    package private(set) var warning: String?

    var eviction: EvictionRules {
        get { saved.eviction }
        set { saved.eviction = newValue }
    }

    /// Decodes the bytes that `BackupService.readClusterState` returned; `path` names them in errors.
    ///
    /// - Throws: `damage` if they are corrupt, `usage` if a newer release wrote them.
    package init(decoding bytes: [UInt8], _ path: String) throws(BackupError) {
        guard SavedClusterState.isIntact(bytes) else {
            throw BackupError(.damage, "\(path) does not match its checksum: it is damaged; use another backup")
        }
        do throws(DecodingError) {
            saved = try SavedClusterState(decoding: bytes)
            settings = try StoredSettings(decoding: saved.settings)
        } catch {
            throw BackupError(.usage, "\(path) is from a newer release (\(error)): use the kvctl of that release")
        }
        guard saved.settings.count <= ControllerFormat.recordBytesMax else {
            throw BackupError(.damage, "\(path) has more settings than a cluster can store; use another backup")
        }
    }

    /// The state without users and tokens, in which no login is required.
    package var withoutUsers: BackedUpState {
        var state = self
        state.saved.access = AccessState()
        return state
    }

    /// Keeps the policies, but removes each limit that would evict keys.
    mutating func liftEvictingLimits() {
        var lifted: [String] = []
        for (scope, rule) in eviction.all where rule.policy.evicts && rule.bytesMax > 0 {
            eviction[scope]?.bytesMax = 0
            lifted.append("maxmemory\(scope == .general ? "" : "-\(scope)") \(rule.bytesMax)")
        }
        guard !lifted.isEmpty else { return }
        warning =
            "the restored cluster evicts nothing, because the backup does not show which eviction rules applied at this"
            + " point. Check the policies, and then run 'CONFIG SET \(lifted.joined(separator: " "))'"
    }

    package var summary: Summary {
        Summary(
            users: saved.access.users.count,
            tokens: saved.access.users.values.reduce(0) { $0 + $1.tokens.count },
            loginRequired: saved.access.requiresLogin,
            settings: settings.values,
            evictionRules: saved.eviction.all.count
        )
    }

    /// The lines that tell an operator what a restore has done about users and settings.
    package static func notes(restoring state: BackedUpState?) -> [String] {
        guard let state else {
            return ["this backup has no users or lasting settings: recreate them with 'kvctl user' and 'kvctl config'"]
        }
        let login =
            state.saved.access.hasAdministrator
            ? "log in with the old passwords: auth.bootstrap_file is ignored, and auth.recovery_file resets a password"
            : "there is no administrator: to secure the cluster, set auth.required and auth.bootstrap_file"
        return ["restored \(state.summary.text)", login]
    }

    /// The rows of a restored group 0 by name; empty if the nodes can found the cluster from nothing.
    ///
    /// If `founded` is nil, the nodes initialize the cluster as usual, and keep these rows. The cluster starts with
    /// `records` too.
    package static func rows(
        _ state: BackedUpState?,
        founded: ControllerState?,
        records: [String: [UInt8]] = [:],
        versionsFrom: UInt64
    ) -> [(name: String, bytes: [UInt8])] {
        let saved = state?.saved ?? SavedClusterState()
        guard founded != nil || saved != SavedClusterState() || !records.isEmpty else { return [] }
        var controller = founded ?? ControllerState()
        controller.restore(
            eviction: saved.eviction,
            generation: versionsFrom / 1_000,
            records: records.merging([StoredSettings.recordName: saved.settings]) { $1 }
        )
        let users = saved.access == AccessState() ? [] : [(name: AccessFormat.rowName, bytes: saved.access.encoded)]
        return controller.rows.map { (name: $0.row.rawValue, bytes: $0.bytes) } + users
    }
}
