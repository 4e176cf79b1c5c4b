package import KVAdminModel

/// The conditions on which a node serves an etcd keyspace.
///
/// A node announces its conditions with its addresses, so that the console of every node can apply them too.
package struct KeyspaceAccess: Sendable, Equatable {
    static let grantStart = "etcd:"
    private static let addressStart = "etcd."
    private static let certificateSuffix = ".certificate"
    private static let explicitSuffix = ".explicit"

    package var keyspace: Int
    /// Whether `etcd.client_ca` is set.
    package var needsCertificate = false
    /// The setting `etcd.explicit_grants`.
    package var needsExplicitGrant = true

    package init(keyspace: Int = 0) { self.keyspace = keyspace }

    /// The prefix that is put before a key when the key is checked against grants.
    package var scope: [UInt8] { Array("\(Self.grantStart)\(keyspace):".utf8) }

    /// The user with only the grants and key patterns that count in this keyspace.
    @export(interface)
    package func rights(of user: Principal) -> Principal {
        guard needsExplicitGrant else { return user }
        let scope = scope
        return user.keepingKeys { $0.starts(with: Self.grantStart.utf8) && zip($0, scope).allSatisfy(==) }
    }

    /// Whether the user may read or write any key of the keyspace.
    @export(interface)
    package func admits(_ user: Principal) -> Bool {
        user.isAdministrator || !permissions(of: rights(of: user)).isEmpty
    }

    /// The grant that would replace those of the user's rights that do not count, such as `rw:etcd:0:` for `~*`.
    @export(interface)
    package func missingGrant(of user: Principal) -> AccessGrant {
        let ignored = user.keepingKeys { !$0.starts(with: Self.grantStart.utf8) }
        return AccessGrant(permissions(of: ignored), prefix: scope)
    }

    /// The permissions that the user has for at least one key under `scope`.
    private func permissions(of user: Principal) -> Permissions {
        let scope = scope
        guard let permit = user.permit else {
            return Permissions(user.grants.filter { zip($0.prefix, scope).allSatisfy(==) }.map(\.permissions))
        }
        let uses: [(String, Permissions)] = [("get", .read), ("scan", .read), ("set", .write), ("del", .write)]
        let allowed = uses.filter { permit.part(allowing: [$0])?.allowsSomeKey($1, under: scope) == true }
        return Permissions(allowed.map(\.1))
    }

    /// These conditions for a keyspace, together with those of all its listeners.
    package func tightened(by listeners: [KeyspaceAccess], of keyspace: Int) -> KeyspaceAccess {
        let all = [self] + listeners.filter { $0.keyspace == keyspace }
        var strictest = KeyspaceAccess(keyspace: keyspace)
        strictest.needsCertificate = all.contains(where: \.needsCertificate)
        strictest.needsExplicitGrant = all.contains(where: \.needsExplicitGrant)
        return strictest
    }

    // MARK: Announcing

    /// The name under which a node announces its listener's URL to the cluster.
    package var addressName: String { "\(Self.addressStart)\(keyspace)" }

    /// `addressName`, and a further name for each condition.
    package var addressNames: [String] {
        let suffixes = [
            "", needsCertificate ? Self.certificateSuffix : nil, needsExplicitGrant ? Self.explicitSuffix : nil,
        ]
        return suffixes.compactMap { $0 }.map { addressName + $0 }
    }

    /// Returns nil if a node with these addresses has no etcd listener.
    package init?(addressNames names: [String]) {
        let numbers = names.filter { $0.hasPrefix(Self.addressStart) }.compactMap {
            Int($0.dropFirst(Self.addressStart.count))
        }
        guard let number = numbers.first else { return nil }
        keyspace = number
        needsCertificate = names.contains(addressName + Self.certificateSuffix)
        needsExplicitGrant = names.contains(addressName + Self.explicitSuffix)
    }
}

extension NodeStatus {
    /// The conditions of each etcd listener in the cluster.
    package var etcdListeners: [KeyspaceAccess] {
        ([addresses] + peers.map(\.addresses)).compactMap { KeyspaceAccess(addressNames: Array($0.keys)) }
    }
}
