import KVBase

/// Builds a configuration from a file, the environment and flags, or reports all their problems.
///
/// 1. `YAMLReader` parses the file. Unknown keys are problems.
/// 2. `KVNODE_…` variables and then flags override values. Overridden values are still validated.
/// 3. Unset keys get their defaults. A missing required key is a problem.
/// 4. The result is checked for contradictions (`LoadedConfiguration+Contradictions`).
package enum ConfigurationLoader {
    package struct Sources: Sendable {
        /// The configuration file, if any; its name is used in error messages.
        package var file: (name: String, bytes: [UInt8])?
        /// The environment variables; only names that start with `KVNODE_` are used.
        package var environment: [String: String]
        /// Command-line overrides, each `path=value`; the last one for a path wins.
        package var flags: [String]
        /// Whether `cluster.nodes` may omit this node.
        ///
        /// That is allowed if the node joins an existing cluster, or if the caller only queries a running node.
        package var isLatecomer: Bool

        package init(
            file: (name: String, bytes: [UInt8])? = nil,
            environment: [String: String] = [:],
            flags: [String] = [],
            isLatecomer: Bool = false
        ) {
            self.file = file
            self.environment = environment
            self.flags = flags
            self.isLatecomer = isLatecomer
        }
    }

    /// Loads the file, applies overrides and defaults, and validates the result.
    ///
    /// - Throws: every problem found.
    package static func load(_ sources: Sources) throws(ConfigurationError) -> LoadedConfiguration {
        var gatherer = SettingGatherer()
        if let file = sources.file {
            var reader = YAMLReader(name: file.name)
            let root = reader.read(file.bytes)
            gatherer.problems += reader.problems
            if let root { gatherer.gather(root, file: file.name) }
        }
        gatherer.gather(environment: sources.environment)
        for flag in sources.flags { gatherer.gather(flag: flag) }
        var loaded = LoadedConfiguration(configuration: NodeConfiguration(), settings: gatherer.found)
        let missing = loaded.fill(fileName: sources.file?.name)
        // A required key with an invalid value has already been reported.
        gatherer.problems += missing.filter { !gatherer.failedPaths.contains($0.path) }.map(\.problem)
        if gatherer.problems.isEmpty {
            loaded.complete(isLatecomer: sources.isLatecomer || loaded.configuration.cluster.join != nil)
            gatherer.problems += loaded.contradictions()
        }
        guard gatherer.problems.isEmpty else { throw ConfigurationError(problems: gatherer.problems) }
        return loaded
    }
}

struct FoundSetting: Sendable, Equatable {
    let value: SettingValue
    let origin: Origin
}

package struct LoadedConfiguration: Sendable {
    /// The configuration, complete and free of contradictions.
    package internal(set) var configuration: NodeConfiguration
    /// The explicit values by path; `fill` adds the defaults.
    var settings: [String: FoundSetting]

    /// Where the value of a path came from, or nil if the path is unknown or the field stayed empty.
    package func origin(of path: String) -> Origin? { settings[path]?.origin }

    /// Stores every value and default in the configuration, and returns the missing required settings.
    fileprivate mutating func fill(fileName: String?) -> [(path: String, problem: ConfigurationProblem)] {
        var missing: [(path: String, problem: ConfigurationProblem)] = []
        for setting in Schema.all {
            if settings[setting.path] == nil {
                switch setting.fallback {
                case .text(let text):
                    guard case .right(let value) = setting.kind.parse(text) else {
                        preconditionFailure("the default \(text) of \(setting.path) is not \(setting.kind.expectation)")
                    }
                    settings[setting.path] = FoundSetting(value: value, origin: .byDefault)
                case .none:
                    continue
                case .required(let example):
                    let origin =
                        fileName.map { Origin.file($0, SourcePosition(line: 1, column: 1)) }
                        ?? .environment(setting.variable)
                    let message =
                        "missing key \"\(setting.path)\"; expected \(setting.kind.expectation), such as \(example)"
                    missing.append((setting.path, ConfigurationProblem(origin: origin, message: message)))
                    continue
                }
            }
            guard let value = settings[setting.path]?.value else { continue }
            let isStored = setting.store(&configuration, value)
            precondition(isStored, "\(setting.path) cannot hold \(value)")
        }
        return missing
    }

    /// Derives the advertised addresses and the default member list.
    ///
    /// A standalone node lists only itself, and so does a node that joined the cluster later.
    fileprivate mutating func complete(isLatecomer: Bool) {
        if let own = configuration.cluster.nodes.first(where: { $0.id == configuration.node.id }) {
            configuration.peer.advertise = configuration.peer.advertise ?? own.peer
        }
        configuration.resp.advertise = configuration.resp.advertised
        configuration.http.advertise = configuration.http.advertised
        configuration.grpc.advertise = configuration.grpc.advertised
        configuration.peer.advertise = configuration.peer.advertised
        let isNamed = configuration.cluster.nodes.contains { $0.id == configuration.node.id }
        if configuration.cluster.nodes.isEmpty || (isLatecomer && !isNamed) {
            configuration.cluster.nodes = [Member(id: configuration.node.id, peer: configuration.peer.advertised)]
        }
    }
}
