import KVEtcd

// Describes the commands of etcd keyspaces. An etcd key is shown as the detail `name` and not as the command's key, so
// that a search for an ordinary key never matches it.

extension LoggedCommand {
    mutating func note(etcd bytes: UnsafeRawBufferPointer) {
        do { self = describing(try EtcdCommand(decoding: bytes)) } catch {
            details.append(("problem", .text("\(error)")))
        }
    }

    /// Returns a copy of this still blank command, with the same shard and the given contents.
    private func named(
        _ operation: String,
        _ details: [(String, JSONValue)] = [],
        value: [UInt8]? = nil,
        nesting requests: [LoggedCommand] = []
    ) -> LoggedCommand {
        var command = self
        (command.operation, command.details, command.value, command.requests) = (operation, details, value, requests)
        return command
    }

    private func describing(_ command: EtcdCommand) -> LoggedCommand {
        switch command {
        case .step(let step): describing(step)
        case .compact(let revision, _): named("etcdCompact", [("revision", .signed(revision))])
        case .grant(let id, let seconds): named("etcdGrant", [("lease", .lease(id)), ("seconds", .signed(seconds))])
        case .renew(let id): named("etcdRenew", [("lease", .lease(id))])
        case .revoke(let id): named("etcdRevoke", [("lease", .lease(id))])
        case .expire(let id, let renewal): named("etcdExpire", [("lease", .lease(id)), ("renewal", .signed(renewal))])
        case .collect: named("etcdCollect")
        case .deleteMany(let keys, _): named("etcdDeleteMany", keys.details)
        case .importing(_, .begin): named("etcdImportBegin")
        case .importing(_, .cancel): named("etcdImportCancel")
        case .importing(_, .finish(let revision, let count)):
            named("etcdImportFinish", [("sourceRevision", .signed(revision)), ("keys", .signed(count))])
        case .importing(_, .add(let leases, let keys)):
            named(
                "etcdImport",
                nesting: leases.map { describing(.grant(lease: $0.id, seconds: $0.seconds)) }
                    + keys.map { describing(.put($0.put)) }
            )
        case .timeToLive, .leases, .state, .events: self
        }
    }

    private func describing(_ step: EtcdStep) -> LoggedCommand {
        switch step {
        case .range(let range): return named("etcdRange", range.keys.details)
        case .delete(let keys, _): return named("etcdDelete", keys.details)
        case .put(let put):
            var details = EtcdKeyRange(put.key).details
            if put.keepsLease { details.append(("lease", .text("kept"))) }
            if put.lease != 0 { details.append(("lease", .lease(put.lease))) }
            return named("etcdPut", details, value: put.keepsValue ? nil : put.value)
        case .transaction(let inner):
            let branches = [("then", inner.success), ("else", inner.failure)].filter { !$0.1.isEmpty }
                .map { named($0, nesting: $1.map(describing)) }
            return named("etcdTxn", nesting: inner.comparisons.map(describing) + branches)
        }
    }

    private func describing(_ comparison: EtcdComparison) -> LoggedCommand {
        let details =
            comparison.keys.details
            + [("target", .text("\(comparison.target)")), ("relation", .text("\(comparison.relation)"))]
        return switch comparison.target {
        case .value: named("if", details, value: comparison.value)
        case .lease: named("if", details + [("operand", .lease(comparison.number))])
        default: named("if", details + [("operand", .signed(comparison.number))])
        }
    }
}

extension EtcdKeyRange {
    fileprivate var details: [(String, JSONValue)] {
        [("name", .bytes(key))] + (isSingle ? [] : [("end", .bytes(end))])
    }
}
