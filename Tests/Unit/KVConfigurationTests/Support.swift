import Foundation
import KVConfiguration
import KVTestSupport

let packageRoot = Project.root

/// Reads a file, given its path from the package root.
func packageFile(_ path: String) throws -> [UInt8] {
    [UInt8](try Data(contentsOf: packageRoot.appending(path: path)))
}

func load(
    _ text: String,
    environment: [String: String] = [:],
    flags: [String] = []
) -> Result<LoadedConfiguration, ConfigurationError> {
    load(bytes: Array(text.utf8), environment: environment, flags: flags)
}

func load(
    bytes: [UInt8],
    environment: [String: String] = [:],
    flags: [String] = []
) -> Result<LoadedConfiguration, ConfigurationError> {
    Result { () throws(ConfigurationError) in
        try ConfigurationLoader.load(.init(file: ("f.yaml", bytes), environment: environment, flags: flags))
    }
}

/// The problems of a configuration; empty if it loads.
func problems(_ text: String, environment: [String: String] = [:], flags: [String] = []) -> [String] {
    problems(load(text, environment: environment, flags: flags))
}

func problems(_ result: Result<LoadedConfiguration, ConfigurationError>) -> [String] {
    guard case .failure(let error) = result else { return [] }
    return error.problems.map(\.description)
}

/// The smallest valid configuration.
let least = "node: {id: 1, data_dir: data}\n"
