import KVBase
package import KVConfiguration
package import KVEnvironment

/// Decides how the files of a host's folder are installed on a machine; times are in seconds since 1970.
package struct Installation {
    /// The machine's existing files at the node's paths.
    package struct Existing {
        package let configuration: [UInt8]?
        let authorities: [UInt8]?
        /// Whether a node has used the data directory.
        let hasData: Bool

        package init(configuration: [UInt8]? = nil, authorities: [UInt8]? = nil, hasData: Bool = false) {
            (self.configuration, self.authorities, self.hasData) = (configuration, authorities, hasData)
        }
    }

    package struct Change: Equatable {
        /// Whether the machine already has this node.
        package let isRenewal: Bool
        /// The files to write, in order; the configuration is last, so that an interrupted installation starts over.
        package let names: [String]
    }

    package let node: NodeConfiguration
    package let paths: NodePaths
    package let certificate: Certificate
    private let files: [String: [UInt8]]

    /// Checks a host's folder; `read` returns nil for a missing file.
    package init(folder: String, now: Int64, read: (String) throws -> [UInt8]?) throws {
        guard try read(SetupFormat.plan) == nil else {
            throw SetupError(
                "\(folder) is the whole set-up, whose CA key must not be on a host; pass this host's folder from inside it"
            )
        }
        var files: [String: [UInt8]] = [:]
        for name in SetupFormat.hostFiles { files[name] = try read(name) }
        func bytes(_ name: String) throws -> [UInt8] {
            guard let found = files[name] else {
                throw SetupError("\(folder)/\(name) does not exist; copy the host's whole folder from 'kvctl init'")
            }
            return found
        }
        func text(_ name: String) throws -> String { String(decoding: try bytes(name), as: UTF8.self) }

        let file = ("\(folder)/\(SetupFormat.configuration)", try bytes(SetupFormat.configuration))
        let node = try ConfigurationLoader.load(.init(file: file)).configuration
        let choices = [NodePaths(instance: nil), NodePaths(instance: Int(node.node.id.rawValue))]
        guard let paths = choices.first(where: { $0.file(SetupFormat.certificate) == node.tls.certificate }) else {
            throw SetupError(
                "this node runs from its folder, and needs no installation: run 'kvnode --config \(file.0)'. To install"
                    + " nodes with loopback addresses, pass --no-in-place to 'kvctl init'"
            )
        }
        if node.authentication.bootstrapFile == paths.file(SetupFormat.administrator) {
            _ = try bytes(SetupFormat.administrator)
        }
        let (own, trusted) = (SetupFormat.certificate, SetupFormat.authorities)
        let certificate = try Certificate.all(in: try text(own), at: "\(folder)/\(own)")[0]
        let authorities = try Certificate.all(in: try text(trusted), at: "\(folder)/\(trusted)")
        let remedy = "run 'kvctl certificates renew \(node.node.id)', and copy the folder again"
        guard certificate.has(key: try text(SetupFormat.key)), certificate.isIssued(byOneOf: authorities) else {
            throw SetupError("\(folder)/\(own) does not match \(SetupFormat.key) or \(trusted); \(remedy)")
        }
        guard (certificate.begins..<max(certificate.begins, certificate.ends)).contains(now) else {
            throw SetupError(
                "\(folder)/\(own) is valid from \(certificateTimeText(certificate.begins)) to"
                    + " \(certificateTimeText(certificate.ends)), but this host's time is \(certificateTimeText(now));"
                    + " correct the clock, or \(remedy)"
            )
        }
        (self.node, self.paths, self.certificate, self.files) = (node, paths, certificate, files)
    }

    package func contents(of name: String) -> [UInt8]? { files[name] }

    /// The data of the installed node, wherever its configuration keeps it; `root` is empty for the running system.
    package func oldData(_ existing: Existing, root: String, _ files: any FileSystem) throws -> OldData? {
        let sources = existing.configuration.map { (SetupFormat.configuration, $0) }
        let installed = sources.flatMap { try? ConfigurationLoader.load(.init(file: $0, isLatecomer: true)) }
        let used = installed?.configuration ?? node
        return try OldData(in: root + used.node.dataDirectory, log: used.log.directory.map { root + $0 }, files)
    }

    /// The configuration with which the node joins after its data was set aside; a renewal keeps the operator's edits.
    /// - Throws: a refusal if the folder is a founder's, which would form a new, empty cluster.
    package func joiningConfiguration(_ existing: Existing, _ change: Change) throws(SetupError) -> [UInt8] {
        guard node.cluster.join != nil else {
            throw SetupError(
                "node \(node.node.id) would form a new, empty cluster, because its folder has no cluster.join; run"
                    + " 'kvctl host reset \(node.node.id)', and copy the folder again"
            )
        }
        let name = SetupFormat.configuration
        let kept = change.names.contains(name) ? files[name] : existing.configuration
        return try JoinSetting.setting(node.cluster.joinAddresses, in: kept ?? [], at: paths.file(name))
    }

    /// Chooses the files to write; a renewal keeps the installed configuration, which the operator may have edited.
    /// - Throws: a refusal if the change would take over another node, or cut this node off from its peers.
    package func change(
        from existing: Existing,
        replacesConfiguration: Bool = false,
        isForced: Bool = false
    ) throws(SetupError) -> Change {
        let everything = SetupFormat.hostFiles.filter { files[$0] != nil }
        guard let bytes = existing.configuration, !isForced else { return Change(isRenewal: false, names: everything) }
        let path = paths.file(SetupFormat.configuration)
        let installed: NodeConfiguration
        do {
            installed = try ConfigurationLoader.load(.init(file: (path, bytes), isLatecomer: true)).configuration
        } catch {
            throw SetupError(
                "the installed configuration is invalid; correct it, or replace it with --force:\n\(error)"
            )
        }
        // The distribution packages install the configuration of an unsecured single node. Replace it if that node has
        // no data.
        if !installed.tls.isOn, !existing.hasData { return Change(isRenewal: false, names: everything) }
        guard installed.tls.isOn, installed.cluster.name == node.cluster.name, installed.node.id == node.node.id else {
            throw SetupError(
                "this machine already has \(installed.tls.isOn ? "" : "the unsecured ")node \(installed.node.id) of the"
                    + " cluster '\(installed.cluster.name)', but the folder is for node \(node.node.id) of"
                    + " '\(node.cluster.name)'. To replace that node, stop it, empty \(paths.data), and pass --force"
            )
        }
        let trusted = existing.authorities.flatMap { Certificate.all(in: String(decoding: $0, as: UTF8.self)) }
        if let trusted, !certificate.isIssued(byOneOf: trusted) {
            throw SetupError(
                "the new certificate is not from a CA in \(paths.file(SetupFormat.authorities)), so the other nodes may"
                    + " refuse it. The folder is from another 'kvctl init', or this host missed 'rotate-ca trust'. If the"
                    + " other nodes trust the new CA, pass --force"
            )
        }
        let renewed = [SetupFormat.authorities, SetupFormat.key, SetupFormat.certificate]
        return Change(isRenewal: true, names: replacesConfiguration ? everything : renewed)
    }
}
