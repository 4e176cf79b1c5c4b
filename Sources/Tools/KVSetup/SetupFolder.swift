import KVBase
package import KVEnvironment

/// The operator's folder with the plan, the CA and one folder for each host: docs/formats/setup.md.
///
/// It is locked while this object exists. Every file is private and is replaced atomically. If a change is interrupted,
/// the same command completes it. Times are in seconds since 1970.
package final class SetupFolder {
    /// The steps of replacing the CA; all hosts must have installed a step before the next one begins.
    package enum RotationStep: String, CaseIterable, Sendable {
        /// Creates the new CA, and makes the nodes trust both.
        case trust
        /// Gives every node a certificate from the new CA.
        case issue
        /// Drops the old CA.
        case finish
    }

    /// The absolute path.
    package let path: String
    package private(set) var plan: ClusterPlan
    private let files: any FileSystem
    private let lock: any FileLock

    /// Opens an existing set-up.
    package init(_ path: String, _ files: any FileSystem) throws {
        let file = "\(path)/\(SetupFormat.plan)"
        guard files.exists(file) else {
            throw SetupError("\(file) does not exist; pass the folder that 'kvctl init' wrote with --dir")
        }
        let lock = try Self.lock(path, files)
        do {
            plan = try ClusterPlan(decoding: try files.readAll(file))
        } catch {
            lock.release()
            throw SetupError("cannot use \(file): \(error)")
        }
        (self.path, self.files, self.lock) = (path, files, lock)
    }

    /// Writes a new set-up into a missing or empty folder.
    package init(creating path: String, _ plan: ClusterPlan, _ files: any FileSystem, now: Int64) throws {
        try plan.check(in: path)
        try files.createDirectory(path)
        try Self.requireEmpty(path, files)
        (self.path, self.plan, self.files, self.lock) = (path, plan, files, try Self.lock(path, files))
        // Another process may have filled the folder before this one got the lock.
        try Self.requireEmpty(path, files)
        do {
            let authority = try Authority.create(cluster: plan.name, key: Authority.newKey(), now: now)
            try write(authority.key, to: SetupFormat.authorityKey)
            try write(authority.certificate.text, to: SetupFormat.authorities)
            try write(
                (0..<2).map { _ in hexadecimal(.random(in: 0...(.max))) }.joined() + "\n",
                to: SetupFormat.password
            )
            try issue(plan.nodes, now: now)
            try save()
            try files.synchronizeDirectory(parentDirectory(of: path))
        } catch {
            try? discard()
            throw error
        }
    }

    deinit { lock.release() }

    /// Empties a folder that this process has just created, so that the operator can try again.
    package func discard() throws {
        for name in try files.list(path) { try files.removeTree(file(name)) }
    }

    package func file(_ name: String) -> String { "\(path)/\(name)" }

    /// The CAs that the nodes trust; there are two during a rotation.
    package func authorities() throws -> [Certificate] {
        try Certificate.all(in: try read(SetupFormat.authorities), at: file(SetupFormat.authorities))
    }

    /// The certificate in a node's folder; nil if it is missing or damaged.
    package func certificate(of node: ClusterPlan.Node) -> Certificate? {
        (try? read("\(node.folder)/\(SetupFormat.certificate)")).flatMap(Certificate.all)?.first
    }

    // MARK: Hosts

    /// Writes the folders of nodes that join, or none if a host is refused; their ids count up from `firstID`.
    ///
    /// Repeating this for the same hosts returns the same nodes.
    package func add(_ hosts: [Host], firstID: Int?, now: Int64) throws -> [ClusterPlan.Node] {
        var (changed, nodes) = (plan, [ClusterPlan.Node]())
        for (offset, host) in hosts.enumerated() {
            let id = firstID.map { $0 &+ offset }
            let known = plan.nodes.first { !$0.isFounder && $0.host == host && $0.id == id ?? $0.id }
            nodes.append(try known ?? changed.add(host, id: id))
        }
        let unwritten = nodes.filter { certificate(of: $0) == nil }
        guard !unwritten.isEmpty else { return nodes }
        // Saving first reserves the ids, even if the folders cannot be written.
        _ = try (unwritten.map { try changed.configuration(of: $0, in: path) }, signer())
        plan = changed
        try save()
        try issue(unwritten, now: now)
        return nodes
    }

    /// Makes the nodes' configurations join the other nodes, and renews their certificates, which may have expired.
    package func reset(_ nodes: [ClusterPlan.Node], now: Int64) throws {
        try plan.reset(nodes)
        try save()
        try issue(nodes, now: now)
        for node in nodes {
            let path = file("\(node.folder)/\(SetupFormat.configuration)")
            let addresses = plan.joinAddresses(for: nodes)
            try files.replace(path, with: try JoinSetting.setting(addresses, in: try files.readAll(path), at: path))
        }
    }

    /// Deletes the files that were written for a node, but not the data of a node that ran in place.
    package func remove(_ node: ClusterPlan.Node) throws {
        try plan.remove(node)
        let folder = file(node.folder)
        for name in SetupFormat.hostFiles where files.exists("\(folder)/\(name)") {
            try files.remove("\(folder)/\(name)")
        }
        if files.exists(folder), try files.list(folder).isEmpty { try files.removeTree(folder) }
        try save()
    }

    // MARK: Certificates

    /// Issues new keys and certificates for the nodes with these ids, according to a changed plan.
    package func renew(_ ids: [Int], as changed: ClusterPlan, extendingAuthority: Bool, now: Int64) throws {
        try changed.check()
        let old = try signer()
        if extendingAuthority {
            let new = try old.extended(now: now).certificate
            try trust(try authorities().map { $0 == old.certificate ? new : $0 })
        }
        plan = changed
        try issue(plan.nodes.filter { ids.contains($0.id) }, now: now)
        try save()
    }

    /// Carries out a step of replacing the CA; the files show how far the rotation has come.
    package func rotate(_ step: RotationStep, now: Int64) throws {
        let (trusted, old) = (try authorities(), try signer())
        let next = files.exists(file(SetupFormat.nextAuthorityKey)) ? try read(SetupFormat.nextAuthorityKey) : nil
        let isNextTrusted = next.map { key in trusted.contains { $0.has(key: key) } } ?? false
        func refuse(_ missing: RotationStep) -> SetupError {
            SetupError("the step '\(step)' is not due; run 'kvctl certificates rotate-ca \(missing)' first")
        }
        switch step {
        case .trust:
            if isNextTrusted { return try trust(trusted) }
            guard trusted.count == 1 else { throw refuse(.finish) }
            let new = try Authority.create(cluster: plan.name, key: Authority.newKey(), now: now)
            try write(new.key, to: SetupFormat.nextAuthorityKey)
            try trust(trusted + [new.certificate])
        case .issue:
            guard trusted.count > 1, next == nil || isNextTrusted else { throw refuse(.trust) }
            if next != nil {
                try files.rename(file(SetupFormat.nextAuthorityKey), to: file(SetupFormat.authorityKey))
                try files.synchronizeDirectory(path)
            }
            try issue(plan.nodes, now: now)
        case .finish:
            let isIssued = plan.nodes.allSatisfy { certificate(of: $0)?.isIssued(byOneOf: [old.certificate]) == true }
            guard next == nil, isIssued else { throw refuse(.issue) }
            try trust([old.certificate])
        }
    }

    private func signer() throws -> Authority {
        let key = try read(SetupFormat.authorityKey)
        guard let certificate = try authorities().first(where: { $0.has(key: key) }) else {
            throw SetupError(
                "\(file(SetupFormat.authorityKey)) is not the unencrypted key of \(SetupFormat.authorities); restore both"
                    + " from your copy"
            )
        }
        return Authority(certificate: certificate, key: key)
    }

    private func trust(_ authorities: [Certificate]) throws {
        let text = authorities.map(\.text).joined()
        try write(text, to: SetupFormat.authorities)
        for node in plan.nodes where files.exists(file(node.folder)) {
            try write(text, to: "\(node.folder)/\(SetupFormat.authorities)")
        }
    }

    /// Writes the nodes' certificates, and whatever else their folders lack; an edited configuration is kept.
    private func issue(_ nodes: [ClusterPlan.Node], now: Int64) throws {
        let (authority, trusted) = (try signer(), try authorities().map(\.text).joined())
        for node in nodes {
            let names = plan.names(of: node)
            let own = try authority.issue("\(plan.name) node \(node.id)", names: names, days: plan.days, now: now)
            let inside = { (name: String) in "\(node.folder)/\(name)" }
            try files.createDirectory(file(node.folder))
            if !files.exists(file(inside(SetupFormat.configuration))) {
                try write(try plan.configuration(of: node, in: path), to: inside(SetupFormat.configuration))
            }
            if node.isFounder, !files.exists(file(inside(SetupFormat.administrator))) {
                let password = try read(SetupFormat.password).prefix { !$0.isNewline }
                try write("\(SetupFormat.administratorName):\(password)\n", to: inside(SetupFormat.administrator))
            }
            try write(trusted, to: inside(SetupFormat.authorities))
            try write(own.key, to: inside(SetupFormat.key))
            try write(own.certificate.text, to: inside(SetupFormat.certificate))
        }
        try files.synchronizeDirectory(path)
    }

    // MARK: Files

    private func read(_ name: String) throws -> String {
        String(decoding: try files.readAll(file(name)), as: UTF8.self)
    }

    private func write(_ text: String, to name: String) throws { try files.replace(file(name), with: Array(text.utf8)) }

    private func save() throws { try files.replace(file(SetupFormat.plan), with: try plan.encoded()) }

    private static func lock(_ path: String, _ files: any FileSystem) throws -> any FileLock {
        do {
            return try files.lock("\(path)/\(SetupFormat.lock)")
        } catch {
            guard error.reason == .locked else { throw error }
            throw SetupError("another kvctl is using \(path); try again when it has finished")
        }
    }

    private static func requireEmpty(_ path: String, _ files: any FileSystem) throws {
        let names = try files.list(path)
        if names.contains(SetupFormat.plan) {
            throw SetupError(
                "\(path) already holds a cluster's set-up, which is never overwritten; extend it with 'kvctl host add',"
                    + " or choose another folder with --dir"
            )
        }
        guard names.allSatisfy({ $0 == SetupFormat.lock }) else {
            throw SetupError("\(path) is not empty; choose a new folder with --dir")
        }
    }
}
