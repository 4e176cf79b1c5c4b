import KVBase
package import KVEtcd

/// An etcd keyspace as a plain list of revisions, each with a copy of all keys.
///
/// It shares only the types of commands with the real keyspace, and knows neither limits nor imports.
package struct EtcdModel: Sendable {
    package struct Answer: Sendable {
        package let revision: Int64
        package let result: Result<ProtobufFields, EtcdRefusal>

        package func matches(_ found: Result<ProtobufFields, EtcdRefusal>) -> Bool {
            guard case .success(let expected) = result, case .success(let message) = found else {
                return result == found
            }
            return expected.matches(message)
        }
    }

    /// The revisions that are not compacted, oldest first.
    package private(set) var revisions = [EtcdRevision(number: 1)]
    package private(set) var compacted: Int64 = -1
    package private(set) var leases: [Int64: (seconds: Int64, renewal: Int64)] = [:]
    private var renewalCount: Int64 = 0

    package init() {}

    package var present: EtcdRevision { revisions[revisions.count - 1] }
    package var revision: Int64 { present.number }

    @discardableResult
    package mutating func apply(_ command: EtcdCommand) -> Answer {
        var next = EtcdRevision(number: revision + 1, keys: present.keys)
        do {
            let message = try perform(command, &next)
            if !next.events.isEmpty { revisions.append(next) }
            return Answer(revision: revision, result: .success(message))
        } catch { return Answer(revision: revision, result: .failure(error)) }
    }

    private mutating func perform(
        _ command: EtcdCommand,
        _ next: inout EtcdRevision
    ) throws(EtcdRefusal) -> ProtobufFields {
        let empty = ProtobufFields()
        switch command {
        case .step(let step):
            try check(step)
            return try run(step, &next)
        case .deleteMany(let keys, _): return try run(.delete(keys, returnsPrevious: false), &next)
        case .compact(let number, _):
            guard number > compacted else { throw .compacted }
            guard number <= revision else { throw .futureRevision }
            compacted = number
            revisions.removeAll { $0.number < number }
        case .grant(let id, let seconds):
            guard leases[id] == nil else { throw .leaseExists }
            leases[id] = (max(seconds, 2), 0)
            return try perform(.renew(lease: id), &next)
        case .renew(let id):
            if leases[id] != nil { renewalCount += 1 }
            leases[id]?.renewal = renewalCount
            return empty.with(2, id).with(3, leases[id]?.seconds ?? 0)
        case .expire(let id, let renewal) where leases[id]?.renewal != renewal: break
        case .revoke(let id), .expire(let id, _):
            guard leases.removeValue(forKey: id) != nil else { throw .leaseNotFound }
            for key in keys(ofLease: id) { next.delete(key) }
        case .timeToLive(let id, let withKeys):
            return empty.with(2, id).with(4, leases[id]?.seconds ?? 0).with(
                5,
                strings: withKeys ? keys(ofLease: id) : []
            )
        case .leases:
            return empty.with(
                2,
                leases.keys.ordered { UInt64(bitPattern: $0) < UInt64(bitPattern: $1) }.map { empty.with(1, $0) }
            )
        case .collect, .importing, .state, .events: break
        }
        return empty
    }

    func keys(ofLease id: Int64) -> [[UInt8]] { present.keys.filter { $0.lease == id }.map(\.key) }

    // MARK: Transactions

    private func branch(of transaction: EtcdTransaction) -> (hasSucceeded: Bool, steps: [EtcdStep]) {
        transaction.comparisons.allSatisfy(present.satisfies)
            ? (true, transaction.success) : (false, transaction.failure)
    }

    private func chosenSteps(in step: EtcdStep) -> [EtcdStep] {
        guard case .transaction(let transaction) = step else { return [step] }
        return branch(of: transaction).steps.flatMap(chosenSteps)
    }

    private func check(_ step: EtcdStep) throws(EtcdRefusal) {
        let steps = chosenSteps(in: step)
        for case .put(let put) in steps {
            // Outside of a transaction, etcd looks at the lease first.
            if steps != [step], put.keepsValue || put.keepsLease, present[put.key] == nil { throw .keyNotFound }
            if put.lease != 0, leases[put.lease] == nil { throw .leaseNotFound }
        }
        for case .range(let range) in steps where range.revision > 0 {
            if range.revision > revision { throw .futureRevision }
            if range.revision < compacted { throw .compacted }
        }
    }

    private func run(_ step: EtcdStep, _ next: inout EtcdRevision) throws(EtcdRefusal) -> ProtobufFields {
        let empty = ProtobufFields()
        switch step {
        case .range(let range): return (revisions.first { $0.number == range.revision } ?? next).read(range)
        case .put(let put):
            let previous = next.versions(in: EtcdKeyRange(put.key))
            if put.keepsValue || put.keepsLease, previous.isEmpty { throw .keyNotFound }
            next.put(put)
            return empty.with(2, put.returnsPrevious ? previous.map(\.message) : [])
        case .delete(let keys, let returnsPrevious):
            let previous = next.versions(in: keys)
            for version in previous { next.delete(version.key) }
            return empty.with(2, Int64(previous.count)).with(3, returnsPrevious ? previous.map(\.message) : [])
        case .transaction(let transaction):
            let (hasSucceeded, steps) = branch(of: transaction)
            var responses: [ProtobufFields] = []
            for inner in steps {
                let response = try run(inner, &next)
                let header = empty.with(3, next.events.isEmpty ? revision : next.number)
                switch inner {
                case .range: responses.append(empty.with(1, [response.with(1, [header])]))
                case .put: responses.append(empty.with(2, [response.with(1, [header])]))
                case .delete: responses.append(empty.with(3, [response.with(1, [header])]))
                case .transaction: responses.append(empty.with(4, [response.with(1, [empty])]))
                }
            }
            return empty.with(2, hasSucceeded).with(3, responses)
        }
    }
}
