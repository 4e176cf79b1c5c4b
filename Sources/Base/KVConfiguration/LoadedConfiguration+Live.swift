// Shows and changes the settings of a running process.

/// One setting as a running process shows it.
package struct ShownSetting: Sendable, Equatable {
    /// The setting's full name: its nested keys joined by dots, such as `logging.level`.
    package let path: String
    /// In command-line syntax; nil if the setting is unset and has no default.
    package let value: String?
    /// The source of the value, such as a file position or a flag.
    package let origin: String
    /// Whether the setting can be changed without a restart.
    package let isLive: Bool
}

extension LoadedConfiguration {
    /// The settings that can change without a restart.
    package static let livePaths: Set<String> = [
        "logging.level", "limits.connections", "alarms.disk_free", "alarms.memory_percent",
        "alarms.descriptors_percent", "placement.repair_after", "placement.divide", "placement.shards_per_group",
        "placement.rest_after_move", "placement.capacity",
    ]

    /// Every setting, in the order of the reference file.
    ///
    /// No value is secret, because settings hold only the paths of password and key files.
    package var shown: [ShownSetting] {
        Schema.all.map { setting in
            ShownSetting(
                path: setting.path,
                value: settings[setting.path]?.value.description,
                origin: settings[setting.path]?.origin.description ?? Origin.byDefault.description,
                isLive: Self.livePaths.contains(setting.path)
            )
        }
    }

    /// Why a setting cannot be changed at run time.
    package enum ChangeError: Error, Sendable, Equatable {
        /// There is no such setting; `nearest` suggests a similar name.
        case unknown(nearest: String?)
        /// The setting is read only at startup.
        case isFixed
        /// The value is invalid, or contradicts another setting.
        case wrong(String)
    }

    /// Returns the configuration with one setting changed.
    package func changing(_ path: String, to text: String) throws(ChangeError) -> LoadedConfiguration {
        guard let setting = Schema.byPath[path] else {
            throw .unknown(nearest: nearestName(to: path, among: Schema.all.map(\.path)))
        }
        guard Self.livePaths.contains(path) else { throw .isFixed }
        switch setting.kind.parse(text) {
        case .wrong(let what, let nearest):
            throw .wrong("\(path): \(what)" + (nearest.map { "; nearest: \($0)" } ?? ""))
        case .right(let value):
            var changed = self
            changed.settings[path] = FoundSetting(value: value, origin: .live)
            let isStored = setting.store(&changed.configuration, value)
            precondition(isStored, "\(path) cannot hold \(value)")
            let problems = changed.contradictions()
            guard problems.isEmpty else { throw .wrong(problems.map(\.message).joined(separator: "; ")) }
            return changed
        }
    }
}
