import KVBase
import KVRaft
import KVTransport
import NIOCore

/// A fast Protocol Buffers codec for Raft messages, requests and replies; its bytes match the generated code's.
///
/// A write takes about four such frames, and building the generated objects cost an eighth of a node's CPU time. Other
/// messages, unknown fields and unusual encodings fall back to the generated code. The field numbers come from
/// Protos/peer/v1/peer.proto.
enum StreamEnvelope {
    /// Appends a frame with these messages.
    ///
    /// Returns false, and writes nothing, if a message can only be encoded by the generated Protobuf code.
    static func encode(_ messages: ArraySlice<PeerMessage>, into buffer: inout ByteBuffer) -> Bool {
        guard messages.allSatisfy(\.isOfStream) else { return false }
        var counter = FieldWriter()
        var payloadBytes = 0
        for message in messages {
            message.write(into: &counter)
            message.forEachPayload { payloadBytes += $0.count }
        }
        let envelopeBytes = counter.count
        let frameBytes =
            PeerFrameFormat.headerBytes - PeerFrameFormat.lengthBytes + envelopeBytes + payloadBytes
        guard let length = UInt32(exactly: frameBytes) else { return false }
        let start = buffer.writerIndex
        buffer.reserveCapacity(minimumWritableBytes: frameBytes + PeerFrameFormat.lengthBytes)
        buffer.writeMultipleIntegers(length, UInt32(envelopeBytes), UInt32(0), endianness: .little)
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: envelopeBytes) { destination in
            var writer = FieldWriter(destination: destination.baseAddress)
            for message in messages { message.write(into: &writer) }
            return writer.count
        }
        for message in messages { message.forEachPayload { buffer.writeBytes($0) } }
        buffer.setInteger(
            frameChecksum(buffer, at: start, frameBytes: frameBytes),
            at: start + 8,
            endianness: .little
        )
        return true
    }

    /// Decodes a frame that starts with an envelope of `envelopeBytes` bytes.
    ///
    /// Returns nil if only the generated Protobuf code can decode the frame.
    static func decode(_ frame: ByteBuffer, envelopeBytes: Int) -> [PeerMessage]? {
        guard envelopeBytes <= frame.readableBytes else { return nil }
        var payload = frame
        payload.moveReaderIndex(forwardBy: envelopeBytes)
        let messages = frame.withUnsafeReadableBytes { bytes -> [PeerMessage]? in
            var reader = FieldReader(UnsafeRawBufferPointer(rebasing: bytes[..<envelopeBytes]))
            var messages: [PeerMessage] = []
            while !reader.isAtEnd {
                guard reader.readTag() == FieldTag.nested(5), var message = reader.readNested(),
                    let body = PeerMessage(&message, payload: &payload)
                else { return nil }
                messages.append(body)
            }
            return messages
        }
        return payload.readableBytes == 0 && messages?.isEmpty == false ? messages : nil
    }
}

// MARK: Messages

extension PeerMessage {
    fileprivate var isOfStream: Bool {
        switch self {
        case .raft, .requests, .replies: true
        case .snapshotChunk, .snapshotProgress, .call: false
        }
    }

    /// Visits the payloads that follow the envelope, in order.
    fileprivate func forEachPayload(_ body: ([UInt8]) -> Void) {
        switch self {
        case .raft(_, let message):
            if case .append(let append) = message.payload {
                for entry in append.entries { body(entry.payload) }
            } else if let attachment = message.payload.attachment, !attachment.isEmpty {
                body(attachment)
            }
        case .requests(let requests): body(requests.payload)
        case .replies(let replies): body(replies.payload)
        case .snapshotChunk, .snapshotProgress, .call: break
        }
    }

    fileprivate func write(into writer: inout FieldWriter) {
        writer.nested(5) { writer in
            switch self {
            case .raft(let group, let message): writer.nested(1) { message.write(group, into: &$0) }
            case .requests(let requests):
                writer.nested(2) { writer in
                    writer.field(1, requests.id)
                    writer.field(2, UInt64(requests.group.rawValue))
                    writer.field(3, UInt64(requests.payload.count))
                }
            case .replies(let replies):
                writer.nested(3) { writer in
                    writer.field(1, replies.id)
                    writer.field(2, UInt64(replies.payload.count))
                }
            case .snapshotChunk, .snapshotProgress, .call: break
            }
        }
    }

    fileprivate init?(_ reader: inout FieldReader, payload: inout ByteBuffer) {
        guard let tag = reader.readTag(), var body = reader.readNested(), reader.isAtEnd else { return nil }
        switch tag {
        case FieldTag.nested(1):
            guard let (group, message) = Message.read(&body, payload: &payload) else { return nil }
            self = .raft(group, message)
        case FieldTag.nested(2):
            guard let fields = body.readNumbers(through: 3), let group = UInt32(exactly: fields.1),
                let bytes = payload.read(fields.2)
            else { return nil }
            self = .requests(ProxiedRequests(id: fields.0, group: GroupID(group), payload: bytes))
        case FieldTag.nested(3):
            guard let fields = body.readNumbers(through: 2), let bytes = payload.read(fields.1) else { return nil }
            self = .replies(ProxiedReplies(id: fields.0, payload: bytes))
        default: return nil
        }
    }
}

extension Message {
    fileprivate func write(_ group: GroupID, into writer: inout FieldWriter) {
        let fields = payload.fields
        writer.field(1, UInt64(group.rawValue))
        writer.field(2, UInt64(payload.kind.rawValue))
        writer.field(3, from.rawValue)
        writer.field(4, to.rawValue)
        writer.field(5, term)
        writer.field(6, fields.logTerm)
        writer.field(7, fields.index)
        writer.field(8, fields.commit)
        writer.field(9, fields.isRejected ? 1 : 0)
        writer.field(10, fields.isForced ? 1 : 0)
        writer.field(11, fields.rejectHint)
        writer.field(12, fields.context)
        if case .append(let append) = payload, !append.entries.isEmpty {
            let entries = append.entries
            writer.nested(13) { writer in
                writer.nested(1) { for entry in entries { $0.put(entry.index) } }
                writer.nested(2) { for entry in entries { $0.put(entry.term) } }
                writer.nested(3) { for entry in entries { $0.put(UInt64(entry.kind.rawValue)) } }
                writer.nested(4) { for entry in entries { $0.put(entry.time) } }
                writer.nested(5) { for entry in entries { $0.put(fixed: entry.checksum) } }
                writer.nested(6) { for entry in entries { $0.put(UInt64(entry.payload.count)) } }
            }
        }
        writer.field(14, UInt64(payload.attachment?.count ?? 0))
    }

    fileprivate static func read(
        _ reader: inout FieldReader,
        payload: inout ByteBuffer
    ) -> (GroupID, Message)? {
        var fields = MessageFields()
        var (from, to, term) = (ReplicaID(0), ReplicaID(0), Term(0))
        var (group, kind, configurationBytes) = (UInt64(0), UInt64(0), UInt64(0))
        var columns: FieldReader?
        while !reader.isAtEnd {
            guard let tag = reader.readTag() else { return nil }
            if tag == FieldTag.nested(13) {
                guard columns == nil, let found = reader.readNested() else { return nil }
                columns = found
                continue
            }
            guard let value = reader.readNumber() else { return nil }
            switch tag {
            case FieldTag.number(1): group = value
            case FieldTag.number(2): kind = value
            case FieldTag.number(3): from = ReplicaID(value)
            case FieldTag.number(4): to = ReplicaID(value)
            case FieldTag.number(5): term = value
            case FieldTag.number(6): fields.logTerm = value
            case FieldTag.number(7): fields.index = value
            case FieldTag.number(8): fields.commit = value
            case FieldTag.number(9): fields.isRejected = value != 0
            case FieldTag.number(10): fields.isForced = value != 0
            case FieldTag.number(11): fields.rejectHint = value
            case FieldTag.number(12): fields.context = value
            case FieldTag.number(14): configurationBytes = value
            default: return nil
            }
        }
        guard let group = UInt32(exactly: group), let number = UInt8(exactly: kind),
            let known = MessageKind(rawValue: number)
        else { return nil }
        var (entries, attachment): ([Entry], [UInt8]) = ([], [])
        if var columns {
            guard let read = Self.entries(&columns, payload: &payload) else { return nil }
            entries = read
        }
        if configurationBytes > 0 {
            guard let bytes = payload.read(configurationBytes) else { return nil }
            attachment = bytes
        }
        let decoded = Payload(known, fields, entries: entries, attachment: attachment)
        return (GroupID(group), Message(decoded, from: from, to: to, term: term))
    }

    /// Decodes log entries, which are encoded as one packed array per field.
    ///
    /// Returns nil unless the arrays appear in the order of their field numbers.
    private static func entries(_ reader: inout FieldReader, payload: inout ByteBuffer) -> [Entry]? {
        guard reader.readTag() == FieldTag.nested(1), var indexes = reader.readNested(),
            reader.readTag() == FieldTag.nested(2), var terms = reader.readNested(),
            reader.readTag() == FieldTag.nested(3), var kinds = reader.readNested(),
            reader.readTag() == FieldTag.nested(4), var times = reader.readNested(),
            reader.readTag() == FieldTag.nested(5), var checksums = reader.readNested(),
            reader.readTag() == FieldTag.nested(6), var lengths = reader.readNested(), reader.isAtEnd
        else { return nil }
        var entries: [Entry] = []
        entries.reserveCapacity(checksums.count / 4)
        while !indexes.isAtEnd {
            guard let index = indexes.readNumber(), let term = terms.readNumber(),
                let kind = kinds.readNumber().flatMap({ UInt8(exactly: $0) }).flatMap({ EntryKind(rawValue: $0) }),
                let time = times.readNumber(), let checksum = checksums.readFixed(),
                let bytes = lengths.readNumber().flatMap({ payload.read($0) })
            else { return nil }
            entries.append(Entry(index: index, term: term, kind: kind, time: time, checksum: checksum, payload: bytes))
        }
        let areEven =
            terms.isAtEnd && kinds.isAtEnd && times.isAtEnd && checksums.isAtEnd && lengths.isAtEnd
        return areEven && !entries.isEmpty ? entries : nil
    }
}

extension ByteBuffer {
    fileprivate mutating func read(_ count: UInt64) -> [UInt8]? {
        count <= UInt64(readableBytes) ? readBytes(length: Int(count)) : nil
    }
}

// MARK: Fields

/// Protocol Buffers tags, which combine a field's number and wire type.
private enum FieldTag {
    /// The tag of a varint field.
    @inline(__always)
    static func number(_ number: UInt64) -> UInt64 { number << 3 }
    /// The tag of a length-delimited field: a message or packed numbers.
    @inline(__always)
    static func nested(_ number: UInt64) -> UInt64 { number << 3 | 2 }
}

/// Writes Protocol Buffers fields, or only counts their bytes if `destination` is nil.
///
/// SAFETY: `destination` is sized by a counting pass that made the same calls.
private struct FieldWriter {
    var destination: UnsafeMutableRawPointer?
    private(set) var count = 0

    init(destination: UnsafeMutableRawPointer? = nil) { self.destination = destination }

    mutating func put(_ number: UInt64) {
        guard let destination else {
            count += varintSize(number)
            return
        }
        var rest = number
        while rest >= 0x80 {
            destination.storeBytes(of: UInt8(truncatingIfNeeded: rest) | 0x80, toByteOffset: count, as: UInt8.self)
            count += 1
            rest >>= 7
        }
        destination.storeBytes(of: UInt8(truncatingIfNeeded: rest), toByteOffset: count, as: UInt8.self)
        count += 1
    }

    mutating func put(fixed number: UInt32) {
        destination?.storeBytes(of: number.littleEndian, toByteOffset: count, as: UInt32.self)
        count += 4
    }

    /// Writes a varint field, unless it is zero.
    mutating func field(_ field: UInt64, _ number: UInt64) {
        guard number != 0 else { return }
        put(FieldTag.number(field))
        put(number)
    }

    /// Writes the output of `body` as a length-delimited field.
    @inline(__always)
    mutating func nested(_ field: UInt64, _ body: (inout FieldWriter) -> Void) {
        var counter = FieldWriter()
        body(&counter)
        put(FieldTag.nested(field))
        put(UInt64(counter.count))
        if destination == nil { count += counter.count } else { body(&self) }
    }
}

/// Reads Protocol Buffers fields, returning nil for invalid or unsupported input.
///
/// SAFETY: `bytes` is a view that is valid during `StreamEnvelope.decode`.
private struct FieldReader {
    private let bytes: UnsafeRawBufferPointer
    private var offset = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    var count: Int { bytes.count }
    var isAtEnd: Bool { offset == bytes.count }

    mutating func readTag() -> UInt64? { isAtEnd ? nil : readNumber() }

    mutating func readNumber() -> UInt64? {
        var number: UInt64 = 0
        var shift: UInt64 = 0
        while offset < bytes.count {
            let byte = bytes[offset]
            offset += 1
            // Nine bytes hold 63 bits, so a tenth byte above 1 would overflow 64 bits.
            if shift == 63, byte > 1 { return nil }
            number |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return number }
            shift += 7
        }
        return nil
    }

    mutating func readFixed() -> UInt32? {
        guard bytes.count - offset >= 4 else { return nil }
        defer { offset += 4 }
        return UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
    }

    mutating func readNested() -> FieldReader? {
        guard let count = readNumber(), count <= UInt64(bytes.count - offset) else { return nil }
        let end = offset + Int(count)
        defer { offset = end }
        return FieldReader(UnsafeRawBufferPointer(rebasing: bytes[offset..<end]))
    }

    /// Reads the varint fields 1 through `last`, which is at most 3; absent fields are zero.
    mutating func readNumbers(through last: UInt64) -> (UInt64, UInt64, UInt64)? {
        var numbers: (UInt64, UInt64, UInt64) = (0, 0, 0)
        while !isAtEnd {
            guard let tag = readTag(), tag <= FieldTag.number(last), let number = readNumber() else { return nil }
            switch tag {
            case FieldTag.number(1): numbers.0 = number
            case FieldTag.number(2): numbers.1 = number
            case FieldTag.number(3): numbers.2 = number
            default: return nil
            }
        }
        return numbers
    }
}
