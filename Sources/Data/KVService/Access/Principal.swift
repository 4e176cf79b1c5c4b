package import KVBase
package import KVRequests

/// An authenticated user and its permissions.
///
/// This type is a class, so that taking it from a session for each batch costs one retain.
package final class Principal: Sendable {
    package let name: String
    package let isAdministrator: Bool
    /// Whether the user may take backups without being an administrator.
    package let mayBackUp: Bool
    /// The principal's grants, sorted by key prefix.
    package let grants: [AccessGrant]
    /// The version of the credentials that the user logged in with.
    package let credentialVersion: UInt64
    /// The user's selectors, which replace grants; nil for administrators and for users without selectors.
    ///
    /// Only `AccessControl` can compile them. Until then, such a user has no permissions.
    package let permit: Permit?

    package init(_ name: String, _ user: AccessUser, permit: Permit? = nil) {
        self.name = name
        self.permit = permit
        isAdministrator = user.isAdministrator
        mayBackUp = user.mayBackUp
        grants = user.grants
        credentialVersion = user.credentialVersion
    }

    /// A user that another node has authenticated.
    ///
    /// It has no permissions until `AccessControl.renewed` looks them up.
    package init(_ name: String, credentialVersion: UInt64) {
        self.name = name
        self.credentialVersion = credentialVersion
        isAdministrator = false
        mayBackUp = false
        grants = []
        permit = nil
    }

    private init(_ user: Principal, grants: [AccessGrant], permit: Permit?) {
        self.grants = grants
        self.permit = permit
        name = user.name
        isAdministrator = user.isAdministrator
        mayBackUp = user.mayBackUp
        credentialVersion = user.credentialVersion
    }

    /// This user with only some of its selectors.
    func limited(to part: Permit) -> Principal {
        part === permit ? self : Principal(self, grants: grants, permit: part)
    }

    /// This user with only the grants and key patterns whose literal prefix passes a test.
    func keepingKeys(where isKept: (_ prefix: [UInt8]) -> Bool) -> Principal {
        Principal(self, grants: grants.filter { isKept($0.prefix) }, permit: permit?.keepingKeys(where: isKept))
    }

    /// This user with only the selectors that allow all of the named Redis commands.
    ///
    /// - Throws: `permissionDenied` if the user has selectors, but none of them does.
    package func running(_ commands: [String]) throws(ServiceError) -> Principal {
        guard let permit else { return self }
        guard let part = permit.part(allowing: commands) else { throw .commandDenied(commands) }
        return limited(to: part)
    }

    /// This user with read and write permission for every key that its selectors allow reading or writing.
    ///
    /// A Redis command is first checked against the exact rules. The requests that it produces are then checked against
    /// this wider principal, because they can need more permissions than the command. APPEND, for example, needs only
    /// `%W`, but its request also needs read permission.
    package var widened: Principal { permit?.widened.map(limited(to:)) ?? self }

    /// Whether the user may read and write every key outside `Database.system`.
    package var isUnrestricted: Bool { isAdministrator || grants.first == AccessGrant(.all, prefix: []) }

    /// The databases whose stored keys the user's grants or selectors apply to.
    package var databases: DatabaseSet { permit?.reachable ?? .all }

    /// Whether the user has all of `permissions` for a stored key.
    ///
    /// - Complexity: O(grants), at most `AccessLimits.grantsMax`.
    package func mayDo(_ permissions: Permissions, with key: UnsafeRawBufferPointer) -> Bool {
        if isAdministrator { return true }
        let database = Database(of: key)
        guard database == .first || databases.contains(database) else { return false }
        let name = database == .first ? key : UnsafeRawBufferPointer(rebasing: Database.name(of: key))
        var missing = permissions
        for grant in grants where !missing.isDisjoint(with: grant.permissions) {
            if name.starts(with: grant.prefix) { missing.subtract(grant.permissions) }
            if missing.isEmpty { return true }
        }
        return permit?.allows(permissions, name: name) ?? false
    }

    /// The key prefixes that the user may read, sorted and non-overlapping.
    ///
    /// If the user has patterns that are not plain prefixes, only some of the keys under these prefixes are readable.
    package var readablePrefixes: [[UInt8]] {
        if isAdministrator { return [[]] }
        var prefixes: [[UInt8]] = []
        for prefix in permit?.readPrefixes ?? grants.filter({ $0.permissions.contains(.read) }).map(\.prefix) {
            // The input is sorted, so if any collected prefix covers this one, it is the last one in `prefixes`.
            if let last = prefixes.last, prefix.starts(with: last) { continue }
            prefixes.append(prefix)
        }
        return prefixes
    }

    /// The ranges of stored keys that the user may read, ascending and disjoint.
    package var readableRanges: [KeyRange] {
        if isAdministrator { return [KeyRange(prefix: [])] }
        let prefixes = readablePrefixes
        let ranges = Database.selectable.filter(databases.contains).flatMap { database in
            prefixes.flatMap { database.ranges(ofNames: $0) }
        }
        return ranges.ordered { $0.start.lexicographicallyPrecedes($1.start) }
    }
}

extension Principal: Equatable {
    package static func == (one: Principal, other: Principal) -> Bool {
        (one.name, one.isAdministrator, one.mayBackUp, one.grants, one.credentialVersion, one.permit)
            == (other.name, other.isAdministrator, other.mayBackUp, other.grants, other.credentialVersion, other.permit)
    }
}

extension Request {
    /// Whether the principal may run this request and all requests nested in it.
    package func isAllowed(to principal: Principal) -> Bool {
        switch body {
        case .get, .head, .check: return principal.mayDo(.read, with: key)
        case .put, .delete, .expire: return principal.mayDo(flags.contains(.returnPrevious) ? .all : .write, with: key)
        // These also need read permission, because their replies reveal something about the old value.
        case .increment, .append, .setRange, .addDecimal: return principal.mayDo(.all, with: key)
        case .rename(let destination, let options):
            let source: Permissions = options.contains(.keepsSource) ? .read : .all
            return principal.mayDo(source, with: key) && principal.mayDo(.write, with: destination)
        case .transaction(let inner), .sequence(let inner):
            // The shard would refuse a malformed transaction too.
            guard let requests = try? Request.requests(ofTransaction: inner) else { return false }
            return requests.allSatisfy { $0.isAllowed(to: principal) }
        case .inSession(_, let inner), .once(_, _, let inner), .across(let inner), .claim(_, let inner),
            .coordinated(let inner):
            guard let request = try? Request(inner, from: .logged) else { return false }
            return request.isAllowed(to: principal)
        case .collection(let collection): return collection.isAllowed(to: principal)
        // Any user may send a `.readOn` request, because it needs a reply id that cannot be guessed. Any user may also
        // run a program, because each of its requests is checked while it runs.
        case .openSession, .keepSession, .endSession, .readOn, .program: return true
        case .clear, .advanceTime, .sweep, .sweepRecord, .shardOrder, .collect, .settle, .clearDatabases, .rows,
            .history, .runParts, .allowance, .evict, .etcd:
            return principal.isAdministrator
        case .round: return false
        }
    }
}
