/// The names of the files that `kvctl init` writes: docs/formats/setup.md.
package enum SetupFormat {
    static let version = 1

    // In the set-up folder.
    package static let plan = "setup.json"
    package static let authorityKey = "ca.key"
    static let nextAuthorityKey = "ca-next.key"
    package static let password = "password"
    static let lock = "LOCK"

    /// In the set-up folder and in each host's folder.
    package static let authorities = "ca.pem"

    // In each host's folder.
    package static let configuration = "kvnode.yaml"
    package static let certificate = "node.pem"
    package static let key = "node.key"
    package static let administrator = "administrator"

    /// In a node's data directory: starts the name of a folder with data that was set aside.
    static let oldDataPrefix = "old-"

    package static let administratorName = "admin"

    /// A host's folder cannot have one of these names.
    static let topFiles = [plan, authorityKey, nextAuthorityKey, password, lock, authorities]
    static let hostFiles = [authorities, key, certificate, administrator, configuration]
}
