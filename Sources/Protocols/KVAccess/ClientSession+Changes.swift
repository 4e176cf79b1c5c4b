package import KVRequests
package import KVService

// A client sees changes only for keys that it may read. Permissions are checked when the request arrives, and again
// before it is answered.

extension ClientSession {
    /// The Redis command that reading the change stream counts as, in every protocol.
    private static let changesCommand = "kv.changes"

    /// Restricts a change query to the key prefixes that the client may read.
    ///
    /// The query fails with `permissionDenied` if the client may read none of the requested keys.
    @discardableResult
    package func changes(_ query: ChangeQuery, completion: @escaping ChangeCompletion) -> ChangeWait {
        var narrowed = query
        do throws(ServiceError) {
            try query.check()
            narrowed.filter = try readablePart(of: query.filter)
        } catch {
            completion(.failure(ChangeFailure(error)))
            return ChangeWait()
        }
        return supervise { ended in
            service.changes(narrowed) { [self, asked = narrowed.filter] result in
                ended()
                guard case .success(var page) = result else { return completion(result) }
                do throws(ServiceError) {
                    let allowed = try readablePart(of: query.filter)
                    if allowed != asked { page.events.removeAll { !allowed.matches($0) } }
                    if let permit = permit?.part(allowing: [Self.changesCommand]), !permit.readsWholePrefixes {
                        page.events.removeAll { $0.kind != .flush && !permit.allows(.read, name: $0.key) }
                    }
                    completion(.success(page))
                } catch {
                    completion(.failure(ChangeFailure(error)))
                }
            }
        } check: { [self] wait in
            if (try? readablePart(of: query.filter)) == nil { wait.end() }
        }
    }

    package var keepsChanges: Bool { service.keepsChanges }

    package func changeStatus(completion: @escaping ChangeStatusCompletion) {
        if isLocked { completion(.failure(Self.lockedError)) } else { service.changeStatus(completion: completion) }
    }

    package func keepChanges(_ retention: ChangeRetention?, completion: @escaping ChangeStatusCompletion) {
        guard isAdministrator else {
            let denied = Self.administratorsOnly("change the retention of the change stream")
            return completion(.failure(isLocked ? Self.lockedError : denied))
        }
        service.keepChanges(retention, completion: completion)
    }

    private func readablePart(of filter: ChangeFilter) throws(ServiceError) -> ChangeFilter {
        switch standing {
        case .free: return filter
        case .locked: throw Self.lockedError
        case .limited(let principal):
            let reader = try principal.running([Self.changesCommand])
            var part = filter.narrowed(to: reader.readablePrefixes)
            part?.databases = filter.databases.intersection(reader.databases)
            if let part, part.databases != .none { return part }
            let text = "this user may read none of the watched keys; ask an administrator for permission"
            throw ServiceError(.permissionDenied, text)
        }
    }
}
