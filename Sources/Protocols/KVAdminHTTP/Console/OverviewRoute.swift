import HTTPTypes
import Hummingbird
import KVAccess
import KVBase
import KVHTTP
import KVJSON
import KVService

extension Console {
    /// The age at which a node's note about repairs is ignored.
    ///
    /// The leader of group 0 renews its note every two seconds, so a note this old is from a former leader.
    private static let repairNoteMilliseconds: UInt64 = 20_000

    func overviewService() throws(HTTPFailure) -> any OverviewService {
        if let cluster { return cluster }
        throw HTTPFailure.notFound("this server cannot describe its cluster")
    }

    /// `GET /v1/overview?layout=`: the whole cluster in one answer, for the console.
    func overview(_ call: HTTPCall) async throws -> Response {
        try call.target.check(["layout"])
        let source = try overviewService()
        let overview = await awaitValue { source.overview(knownLayout: call.target.text("layout"), completion: $0) }
        let notes = await awaitValue(source.timelineService.notes)
        let now = wallMilliseconds()
        let isAdministrator = call.session?.isAdministrator == true
        return .json { json in
            json.field("node", overview.node.description)
            json.field("clusterName", overview.clusterName)
            json.field("nowMs", now)
            json.field("user", call.user)
            json.field("loggedIn", call.session?.principal != nil)
            json.field("administrator", isAdministrator)
            json.field("latencyBoundsUs", numbers: Distribution.latencyBounds.map { $0 / 1_000 })
            json.field("nodes", objects: overview.members) { json, member in
                json.field("id", member.id.description)
                json.field("contact", member.contact.rawValue)
                json.field("zone", member.zone.isEmpty ? notes[member.id]?.zone ?? "" : member.zone)
                json.field("http", member.httpAddress)
                json.field("change", member.change)
                json.field("leads", strings: member.leads)
                if let note = notes[member.id] {
                    json.key("last")
                    json.object { $0.write(note) }
                }
                guard let summary = member.summary else { return }
                json.key("pulse")
                // Slow requests reveal keys, so only administrators see them.
                json.object { $0.write(summary, withSlowRequests: isAdministrator) }
            }
            let driver = notes.values.filter { $0.repair != nil }.max { $0.writtenAt < $1.writtenAt }
            if let driver, let repair = driver.repair, driver.writtenAt >= now - Self.repairNoteMilliseconds {
                json.key("repair")
                json.object { $0.write(repair) }
            }
            if let standby = overview.standby { json.field("standby", report: standby) }
            json.field("layoutTag", overview.layoutTag)
            guard let layout = overview.layout else { return }
            json.key("layout")
            json.object { $0.write(layout) }
        }
    }
}

extension JSONText {
    mutating func field(_ name: String, numbers: [UInt64]) {
        field(name, number: "[\(numbers.map { String($0) }.joined(separator: ","))]")
    }

    fileprivate mutating func write(_ note: NodeNote) {
        field("seenAtMs", note.writtenAt)
        field("dataBytes", note.dataBytes)
        if let expiry = note.certificateExpiresAt { field("certificateExpiresAtMs", expiry) }
    }

    fileprivate mutating func write(_ repair: NodeNote.Repair) {
        field("enabled", repair.isEnabled)
        field("paused", repair.isPaused)
        field("holders", strings: repair.holders)
        field("due", objects: repair.dueAt.ordered { $0.key < $1.key }) { json, due in
            json.field("node", due.key.description)
            json.field("atMs", due.value)
        }
        field("obstacles", strings: repair.obstacles)
    }

    fileprivate mutating func write(_ summary: NodeSummary, withSlowRequests: Bool) {
        field("version", summary.softwareVersion)
        field("ready", summary.isReady)
        field("uptimeMs", summary.process.uptimeMilliseconds)
        field("processorUs", summary.process.processorMicroseconds)
        field("residentBytes", summary.process.residentBytes)
        field("requests", summary.process.requests)
        field("failures", summary.process.failures)
        field("latency", numbers: summary.process.latencyCounts)
        field("dataBytes", summary.dataBytes)
        field("diskFreeBytes", summary.diskFreeBytes)
        field("diskSizeBytes", summary.diskSizeBytes)
        field("alarms", objects: summary.alarms) { json, alarm in
            json.field("name", alarm.name)
            json.field("text", alarm.text)
        }
        field("snapshots", report: summary.snapshots)
        field("slowRequests", objects: withSlowRequests ? summary.slowRequests : []) { json, slow in
            json.field("finishedAtMs", slow.finishedAt)
            json.field("operation", slow.operation)
            json.field("key", slow.key)
            json.field("user", slow.user)
            json.field("totalUs", slow.microseconds)
            json.field("stage", slow.stage)
        }
    }

    fileprivate mutating func write(_ layout: ClusterOverview.Layout) {
        field("groups", objects: layout.groups) { json, group in
            json.field("id", group.id.description)
            json.field("nodes", strings: group.nodes)
            json.field("voters", strings: group.voters)
            json.field("arriving", strings: group.arriving)
            json.field("leaving", strings: group.leaving)
        }
        field("owners", strings: layout.owners)
        field("moves", report: layout.moves.map(\.report))
    }
}
