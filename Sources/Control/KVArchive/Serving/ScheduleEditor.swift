import KVAdminModel
import KVBase
import KVObjectStore
import KVRequests
import KVService

/// Changes the schedule in group 0, after every running node has tried the destination.
struct ScheduleEditor {
    /// The store would retry for a minute, but an operator is waiting.
    static let patience = Duration.seconds(20)

    let host: ArchiveHost

    func set(_ wanted: BackupSchedule, mayDropEncryption: Bool) async throws {
        let (schedule, destination) = try wanted.checked()
        let status = await host.status()
        let candidate = Owner(cluster: status.cluster, token: host.newToken())
        let owned = try await OwnedDestinations.read(from: host.cluster)
        let checkEncryption: @Sendable (ScheduleRecord?) throws -> Void = { last in
            let wasEncrypted = last.map { $0.schedule.keyFile != nil } ?? owned.wasEncrypted ?? false
            guard wasEncrypted, schedule.keyFile == nil, !mayDropEncryption else { return }
            throw ServiceError(
                .conflict,
                "the last backups were encrypted, and this schedule has no key: pass --key-file"
                    + " \(last?.schedule.keyFile ?? "FILE"), or a new destination with --unencrypted (unencrypted=true)"
            )
        }
        // Check before the claim too, because an unencrypted owner object would spoil the destination for a key.
        try checkEncryption(await current())
        let (store, claim): (any ObjectStore, Claim)
        do {
            let opened = try await host.open(destination)
            let owner = try await patiently(destination) { try await candidate.claim(opened, owned: owned) }
            (store, claim) = (opened, Claim(destination: destination, owner: owner))
        } catch { throw Self.refusal(by: status.node, error.text) }
        do { try await probe(claim) } catch {
            // Nothing was scheduled, so release the destination for other clusters. If the deletion fails, the
            // destination stays reserved.
            if claim.owner == candidate { try? await store.delete([ArchiveFormat.ownerName]) }
            throw error
        }
        try await OwnedDestinations.add(claim, in: host.cluster)
        let nowMs = host.clock.wallMilliseconds
        try await change { old in
            try checkEncryption(old)
            var record = ScheduleRecord(schedule: schedule, claim: claim, sinceMs: nowMs)
            if let old, old.claim.owner == claim.owner { (record.sinceMs, record.request) = (old.sinceMs, old.request) }
            return record
        }
    }

    func turnOff() async throws {
        // An earlier release may have stored the schedule. A schedule that cannot be decoded can still be turned off.
        let bytes = try await host.cluster.read(record: ArchiveFormat.recordName)
        if let last = try? Self.decode(bytes) { try await OwnedDestinations.add(last.claim, in: host.cluster) }
        try await host.cluster.change(record: ArchiveFormat.recordName) { _ in [] }
    }

    func requestBackup(isFull: Bool) async throws {
        let request = BackupRequest(token: host.newToken(), isFull: isFull)
        try await change { old in
            guard var record = old else {
                throw ServiceError(.conflict, "no backups are scheduled: run 'kvctl snapshot schedule DESTINATION'")
            }
            record.request = request
            return record
        }
    }

    /// Runs a step at the destination, and gives up if it does not end in time.
    func patiently<Value: Sendable>(
        _ destination: Destination,
        _ step: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        guard let value = try await host.within(Self.patience, step) else {
            throw ObjectStoreError(
                .unavailable,
                "\(destination) did not answer within \(Self.patience); check that the storage is running, and that"
                    + " the nodes can reach it"
            )
        }
        return value
    }

    private func change(_ edit: @escaping @Sendable (ScheduleRecord?) throws -> ScheduleRecord) async throws {
        try await host.cluster.change(record: ArchiveFormat.recordName) { try edit(Self.decode($0)).encoded() }
    }

    private func current() async throws -> ScheduleRecord? {
        try Self.decode(await host.cluster.read(record: ArchiveFormat.recordName))
    }

    private static func decode(_ bytes: [UInt8]) throws -> ScheduleRecord? {
        try bytes.isEmpty ? nil : ScheduleRecord(decoding: bytes, "the schedule")
    }

    /// A node that is down is skipped, because each job checks the destination again.
    ///
    /// The standby is asked too, because it uploads after a switch of sites. Only its explicit refusal counts.
    private func probe(_ claim: Claim) async throws {
        let (question, before) = (try ArchiveJob.probe(claim: claim).encoded(), await host.status())
        let nodes = Set([before.node] + before.peers.map(\.id)).map { NodeID(reported: $0) }
        let failures = await withTaskGroup(of: (NodeID, ServiceError?).self) { [cluster = host.cluster] tasks in
            for node in nodes {
                tasks.addTask {
                    do throws(ServiceError) {
                        _ = try await cluster.call(ArchiveFormat.serviceName, on: node, question)
                        return (node, nil)
                    } catch { return (node, error) }
                }
            }
            var failures: [NodeID: ServiceError] = [:]
            for await (node, error) in tasks { failures[node] = error }
            return failures
        }
        let status = await host.status()
        let down = Set(status.peers.filter { !$0.isConnected }.map(\.id))
        for (node, error) in failures.ordered(by: { $0.key < $1.key }) where !down.contains(node.description) {
            // A node of this release reports every failed probe with one of these codes.
            let isRefusal = [.conflict, .diskFull].contains(error.code)
            if !status.standbyNodes.contains(node.description) {
                let hint = isRefusal ? "" : ". If it runs an older release, upgrade it"
                throw Self.refusal(by: node.description, error.message + hint)
            } else if isRefusal {
                let hint = ". The node is in the standby, which needs the destination after a switch of sites"
                throw Self.refusal(by: node.description, error.message + hint)
            }
        }
    }

    private static func refusal(by node: String, _ reason: String) -> ServiceError {
        ServiceError(.conflict, "node \(node) cannot use the destination: \(reason)")
    }
}
