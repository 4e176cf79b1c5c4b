import KVAccess
import KVAdminModel
import KVBase
import KVRequests
import NIOCore

/// Answers DBSIZE and INFO inside a script.
///
/// Their usual handlers wait for the node asynchronously, which a script cannot do.
struct ScriptInfo: SessionPart {
    let session: RedisSession

    static func answers(_ arguments: Arguments) -> Bool {
        arguments.matches(0, "DBSIZE") || arguments.matches(0, "INFO")
    }

    func answer(
        _ arguments: Arguments,
        from keys: some ScriptKeys,
        isRESP3: Bool,
        to output: inout ByteBuffer
    ) throws {
        guard arguments.matches(0, "INFO") else {
            guard service.mayCount else { throw RESPError(ClientSession.countingDeniedError) }
            let census = try keys.countKeys(of: database, slots: keys.listedSlots(forScan: false))
            return output.writeNumber(Int64(clamping: census[database].keys))
        }
        guard let status = shared.latestStatus else { throw RESPError.line("TRYAGAIN the node is still starting") }
        let sections = InfoWriter.sections(in: arguments)
        var census: KeyCensus?
        if service.mayCount, sections.contains("keyspace") {
            census = try keys.countKeys(of: nil, slots: keys.listedSlots(forScan: false))
        } else if service.mayCount, InfoWriter.showsKeyspace(sections) {
            census = previousCount(status)
        }
        // A script at the leader has no connection, and so no port.
        let port = session.info.localAddress.isEmpty ? "0" : session.info.localPort
        let writer = InfoWriter(status: status, role: session.role, map: shared.clusterMap, shared: shared, port: port)
        output.writeText(writer.text(sections, keys: census), isRESP3: isRESP3)
    }

    /// Returns the node's previous count, and starts a new count if one is due.
    ///
    /// Most scripts call INFO only for the version, and must not scan all keys for that.
    private func previousCount(_ status: NodeStatus) -> KeyCensus? {
        let moment = KeyCounting.Moment(of: status, shared.settings.role.slots(in: shared.clusterMap))
        let eventLoop = loop.eventLoop
        eventLoop.execute { [shared] in shared.keyCount.ask(shared.service, at: moment, on: eventLoop) { _ in } }
        return shared.keyCount.previous
    }
}
