import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVTransport

/// Keeps greeting the hosts that a recovery has given up, so that they cannot found the old cluster again unnoticed.
///
/// A host with its old data dials the survivors by itself. An empty founder knows only the other founders. See
/// `SecondFounding`, and docs/formats/node-yaml.md for the file.
///
/// SENDABLE: touched on the home scheduler only.
final class LostMembers: @unchecked Sendable {
    private static let fileName = "LOST-MEMBERS"
    private static let intervalNanoseconds: UInt64 = 1_000_000_000
    /// The addresses may get other users in the end.
    private static let lifetimeMilliseconds: UInt64 = 30 * 86_400_000

    private let core: NodeCore
    private var addresses: [NodeID: String] = [:]
    private var endMilliseconds: UInt64 = 0

    init(_ core: NodeCore) { self.core = core }

    private var path: String { core.settings.dataDirectory + "/" + Self.fileName }

    /// Returns a job for a worker, which stores the members that a plan gives up.
    ///
    /// The recovery does not depend on the file, so the job ignores a failure.
    func storing(lostIn plan: RecoveryPlan) -> @Sendable () -> Void {
        assert(core.home.isCurrentOrIdle)
        let lost = core.cluster.members.filter { !plan.survivors.contains($0.key) }.ordered { $0.key < $1.key }
        let end = core.host.clock.wallMilliseconds + Self.lifetimeMilliseconds
        let text = lost.map { "\($0.key) \($0.value) \(end)\n" }.joined()
        return { [fileSystem = core.environment.fileSystem, path] in
            try? fileSystem.replace(path, with: Array(text.utf8))
        }
    }

    func start() {
        assert(core.home.isCurrentOrIdle)
        guard core.environment.fileSystem.exists(path), let bytes = try? core.environment.fileSystem.readAll(path)
        else {
            return
        }
        for line in String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline) {
            let words = line.split(separator: " ")
            guard words.count == 3, let id = UInt64(words[0]), let end = UInt64(words[2]) else { continue }
            (addresses[NodeID(id)], endMilliseconds) = (String(words[1]), end)
        }
        scheduleGreeting()
    }

    private func scheduleGreeting() {
        guard !addresses.isEmpty, core.host.clock.wallMilliseconds < endMilliseconds else { return }
        _ = core.home.schedule(afterNanoseconds: Self.intervalNanoseconds) { [weak self] in
            guard let self, !core.lifecycle.isStopping else { return }
            if !core.lifecycle.isRetired { greet() }
            scheduleGreeting()
        }
    }

    /// A member needs no greeting, because the transport dials it anyway.
    private func greet() {
        let members = core.cluster.members
        for (id, address) in addresses.ordered(by: { $0.key < $1.key }) where !members.values.contains(address) {
            core.outbox.transport?.greet(id, address: address)
        }
    }
}
