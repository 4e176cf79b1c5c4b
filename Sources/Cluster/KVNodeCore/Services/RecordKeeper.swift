import KVBase
import KVController
import KVEnvironment
import KVReplication
import KVRequests

/// Notifies observers when group 0's records change, and sends requested changes to the leader of group 0.
///
/// SENDABLE: touched on the home scheduler only.
package final class RecordKeeper: @unchecked Sendable {
    private struct Observer {
        let name: String
        var seen: ClusterRecords.Record
        let notify: @Sendable ([UInt8]) -> Void
    }

    private let core: NodeCore
    private var observers: [Observer] = []

    package init(_ core: NodeCore) {
        self.core = core
    }

    // MARK: Observers

    func observe(_ name: String, _ notify: @escaping @Sendable ([UInt8]) -> Void) {
        assert(core.home.isCurrentOrIdle)
        let record = core.controller.state.records[name]
        observers.append(Observer(name: name, seen: record, notify: notify))
        notify(record.bytes)
    }

    /// Notifies the observers whose records have changed.
    package func publish() {
        assert(core.home.isCurrentOrIdle)
        for index in observers.indices {
            let record = core.controller.state.records[observers[index].name]
            guard record != observers[index].seen else { continue }
            observers[index].seen = record
            observers[index].notify(record.bytes)
        }
    }

    // MARK: At the client's node

    func change(
        _ name: String,
        _ edit: @escaping @Sendable ([UInt8]) throws -> [UInt8],
        _ completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        assert(core.home.isCurrentOrIdle)
        core.controllerClient.sendToLeader(.record, .harmless) { [self] in
            let old = core.controller.state.records[name]
            let bytes = try edit(old.bytes)
            guard bytes.count <= ControllerFormat.recordBytesMax else {
                let limit = ControllerFormat.recordBytesMax
                throw ServiceError(.tooLarge, "'\(name)' would take \(bytes.count) bytes, and the limit is \(limit)")
            }
            let order = ControllerCommand.recordSet(name, bytes, base: old.version)
            return ControllerClient.Attempt(order.encoded) { [self] _ in
                core.lifecycle.wait(until: core.requestDeadline) { [self] in
                    core.controller.state.records[name].version > old.version || bytes == old.bytes
                } then: { [self] in
                    publish()
                    completion(nil)
                }
            }
        } failed: {
            completion($0)
        }
    }

    // MARK: At the leader of group 0

    package func obey(_ payload: [UInt8], reply: @escaping CallCompletion) throws {
        assert(core.home.isCurrentOrIdle)
        let order = try payload.withUnsafeBytes { try ControllerCommand($0) }
        guard case .recordSet(let name, let bytes, let base) = order else {
            throw ServiceError(.badRequest, "the call does not change a record")
        }
        let (control, old) = (try core.controllerClient.controllerForOrders(), core.controller.state.records[name])
        guard base == old.version else {
            throw ServiceError(.unavailable, "'\(name)' has changed meanwhile; try again")
        }
        let finish: @Sendable (ServiceError?) -> Void = { reply($0.map { .failure($0) } ?? .success([])) }
        // An unchanged record is not logged. Use a read barrier instead to confirm that no newer leader has changed the
        // record.
        guard bytes != old.bytes else { return control.barrier(finish) }
        core.controllerClient.order(order, control, finish)
    }
}
