import KVBase

/// One setting as a running process shows it.
package struct ShownSetting: Sendable, Equatable {
    /// The setting's full name: its nested keys joined by dots, such as `logging.level`.
    package let path: String
    /// In command-line syntax; nil if the setting is unset and has no default.
    package let value: String?
    package let origin: Origin
    /// Whether the setting can be changed without a restart.
    package let isLive: Bool
    /// The value that the cluster stores, whether or not this node uses it.
    package let stored: String?
    /// Why this node cannot use the stored value.
    package let problem: String?
}

/// The settings of a running node, from all their sources.
///
/// Later sources override earlier ones: defaults, the file, the environment, the cluster, flags, changes at run time.
/// Flags come after the cluster, so that an operator can start a node that a stored value has made unusable.
package struct RunningConfiguration: Sendable {
    package typealias ChangeError = LoadedConfiguration.ChangeError

    private let started: LoadedConfiguration
    private var stored: [String: String] = [:]
    private var changed: [String: String] = [:]
    private var effective: LoadedConfiguration
    /// The reasons why stored values are not used, by path.
    package private(set) var problems: [String: String] = [:]

    package init(_ loaded: LoadedConfiguration) { (started, effective) = (loaded, loaded) }

    /// The values in effect, which never contradict each other.
    package var configuration: NodeConfiguration { effective.configuration }

    /// Every setting in the order of the reference file, and then the stored settings that this release lacks.
    ///
    /// No value is secret, because settings hold only the paths of password and key files.
    package var shown: [ShownSetting] {
        (Schema.all.map(\.path) + stored.keys.filter { Schema.byPath[$0] == nil }.ordered()).map(shown)
    }

    package func shown(_ path: String) -> ShownSetting {
        ShownSetting(
            path: path,
            value: effective.settings[path]?.value.description,
            origin: effective.origin(of: path) ?? .byDefault,
            isLive: LoadedConfiguration.livePaths.contains(path),
            stored: stored[path],
            problem: problems[path]
        )
    }

    /// Changes a setting of this node; a nil text undoes the change.
    package mutating func change(_ path: String, to text: String?) throws(ChangeError) {
        if let text {
            _ = try effective.changing(path, to: text, origin: .live)
        } else {
            _ = try LoadedConfiguration.liveSetting(path)
        }
        changed[path] = text
        resolve()
    }

    /// Adopts the settings that the cluster stores, some of which may be unusable on this node.
    ///
    /// The settings in `renewed` were just stored or removed, which cancels this node's run-time changes to them.
    package mutating func adopt(_ values: [String: String], renewed: Set<String>) {
        stored = values
        for path in renewed { changed[path] = nil }
        resolve()
    }

    /// Checks that `text` can be stored for `path` among the cluster's `values`; a nil `text` checks the removal.
    ///
    /// - Returns: the text to store, in its canonical form.
    /// - Throws: if this node could not use the new value, or could no longer use another stored value.
    package func checkStoring(
        _ path: String,
        as text: String?,
        among values: [String: String]
    ) throws(ChangeError) -> String? {
        var next = values
        if let text {
            next[path] = try LoadedConfiguration.liveValue(path, text).description
        } else if next.removeValue(forKey: path) == nil {
            _ = try LoadedConfiguration.liveSetting(path)
        }
        let before = overlay([:], values).problems
        let caused = overlay([:], next).problems.filter { $0.key == path || before[$0.key] == nil }
        if let problem = caused.values.min() { throw .wrong(problem) }
        return next[path]
    }

    private mutating func resolve() {
        let usable = stored.filter { path, _ in
            if case .flag = started.origin(of: path) { false } else { changed[path] == nil }
        }
        (effective, problems) = overlay(changed, usable)
        // Undo a run-time change that is no longer valid, because a value that it relied on has changed.
        guard let unsupported = changed.keys.filter({ problems[$0] != nil }).min() else { return }
        changed[unsupported] = nil
        resolve()
    }

    /// Applies as many values as possible without a contradiction.
    ///
    /// A value can depend on another value, such as a higher bound. Rejected values are therefore retried until no
    /// further value can be applied.
    private func overlay(
        _ changes: [String: String],
        _ values: [String: String]
    ) -> (loaded: LoadedConfiguration, problems: [String: String]) {
        var waiting =
            changes.ordered { $0.key < $1.key }.map { (path: $0.key, text: $0.value, origin: Origin.live) }
            + values.ordered { $0.key < $1.key }.map { (path: $0.key, text: $0.value, origin: Origin.cluster) }
        var loaded = started
        while true {
            var problems: [String: String] = [:]
            for (path, text, origin) in waiting {
                do { loaded = try loaded.changing(path, to: text, origin: origin) } catch {
                    problems[path] = Self.problem(path, error)
                }
            }
            guard problems.count < waiting.count else { return (loaded, problems) }
            waiting.removeAll { problems[$0.path] == nil }
        }
    }

    private static func problem(_ path: String, _ error: ChangeError) -> String {
        if case .wrong(let text) = error { return text }
        return "this node's release cannot change \(path) at run time"
    }
}
