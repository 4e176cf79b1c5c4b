import KVBase
import KVNodeCore
import KVService

// The question and the answer of the service `timeline`. See docs/formats/console.md.

/// Asks a node for the entries that the sender's timeline lacks.
struct TimelineQuestion: Equatable {
    static let service = "timeline"

    var versions: Timeline.Versions
    /// Whether the receiver should ask the sender in return.
    var hasNews: Bool

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(bits: hasNews)
        bytes.append(list: versions.ordered { $0.key < $1.key }) { $0.append(varints: $1.key, $1.value) }
        return bytes
    }
}

extension TimelineQuestion {
    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var question = TimelineQuestion(versions: [:], hasNews: try reader.readBits().0)
            for _ in 0..<(try reader.readListCount()) {
                let run = try reader.readVarint()
                question.versions[run] = try reader.readVarint()
            }
            return question
        }
    }
}

/// The entries that the sender of a `TimelineQuestion` lacks.
struct TimelineAnswer: Equatable {
    var updates: [Timeline.Update]

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(list: updates) { bytes, update in
            bytes.append(varints: update.run, update.node.rawValue, update.version)
            bytes.append(list: update.samples) { bytes, sample in
                let traffic = sample.traffic
                bytes.append(varints: sample.number, traffic.endsAt, traffic.requests, traffic.failures)
                bytes.append(list: traffic.latencyCounts) { $0.append(varint: $1) }
            }
            bytes.append(list: update.events) { bytes, one in
                bytes.append(varints: one.number, one.event.time)
                bytes.append(bits: one.event.isProblem)
                for text in [one.event.kind.rawValue, one.event.text, one.subject, one.state] {
                    bytes.append(text: text)
                }
            }
            bytes.append(bits: update.note != nil)
            if let note = update.note { bytes.append(note: note) }
        }
        return bytes
    }
}

extension TimelineAnswer {
    init(decoding payload: [UInt8]) throws(DecodingError) {
        updates = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var updates: [Timeline.Update] = []
            for _ in 0..<(try reader.readListCount()) { updates.append(try reader.readUpdate()) }
            return updates
        }
    }
}

extension [UInt8] {
    fileprivate mutating func append(note: NodeNote) {
        append(varints: note.writtenAt, note.dataBytes)
        append(text: note.zone)
        append(optional: note.certificateExpiresAt)
        append(bits: note.repair != nil, note.repair?.isEnabled == true, note.repair?.isPaused == true)
        guard let repair = note.repair else { return }
        append(list: repair.holders) { $0.append(varint: $1.rawValue) }
        append(list: repair.dueAt.ordered { $0.key < $1.key }) { $0.append(varints: $1.key.rawValue, $1.value) }
        append(list: repair.obstacles) { $0.append(text: $1) }
    }
}

extension ByteReader {
    fileprivate mutating func readUpdate() throws(DecodingError) -> Timeline.Update {
        var update = try Timeline.Update(run: readVarint(), node: readID(), version: readVarint())
        for _ in 0..<(try readListCount()) {
            let number = try readVarint()
            var traffic = try TrafficSample(endsAt: readVarint(), requests: readVarint(), failures: readVarint())
            for _ in 0..<(try readListCount()) { traffic.latencyCounts.append(try readVarint()) }
            update.samples.append(Timeline.Sample(number: number, traffic: traffic))
        }
        for _ in 0..<(try readListCount()) {
            let (number, time, isProblem) = try (readVarint(), readVarint(), readBits().0)
            let (name, text, subject, state) = try (readText(), readText(), readText(), readText())
            // Skip an unknown kind of event, which may come from a later release.
            guard let kind = TimelineEvent.Kind(rawValue: name) else { continue }
            var event = TimelineEvent(kind, text, isProblem: isProblem)
            (event.time, event.node) = (time, update.node)
            update.events.append(
                Timeline.Event(event: event, subject: subject, state: state, run: update.run, number: number)
            )
        }
        if try readBits().0 { update.note = try readNote() }
        return update
    }

    private mutating func readNote() throws(DecodingError) -> NodeNote {
        var note = NodeNote()
        (note.writtenAt, note.dataBytes) = try (readVarint(), readVarint())
        (note.zone, note.certificateExpiresAt) = try (readText(), readOptional())
        let (hasRepair, isEnabled, isPaused) = try readBits()
        guard hasRepair else { return note }
        var repair = NodeNote.Repair()
        (repair.isEnabled, repair.isPaused) = (isEnabled, isPaused)
        repair.holders = try readIDs()
        for _ in 0..<(try readListCount()) {
            let node: NodeID = try readID()
            repair.dueAt[node] = try readVarint()
        }
        for _ in 0..<(try readListCount()) { repair.obstacles.append(try readText()) }
        note.repair = repair
        return note
    }
}
