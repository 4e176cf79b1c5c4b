import KVAdminModel
import KVBase
import KVRequests
import KVService
import Synchronization
import Testing

/// A service and a timer that do nothing until the test answers a request or lets time pass.
private final class SteppedService: KeyValueService {
    private struct State {
        var requests: [(bytes: [UInt8], sink: any ReplySink)] = []
        var timers: [@Sendable () -> Void] = []
        var now: UInt64 = 0
    }

    /// With pages of 16 bytes, a part of an upload has 512 bytes.
    let requestLimits = RequestLimits(pageSize: StringPageSize(shift: 4) ?? .standard)
    private let state = Mutex(State())

    var timer: ServiceTimer {
        ServiceTimer(
            now: { self.state.withLock { $0.now } },
            after: { _, body in self.state.withLock { $0.timers.append(body) } }
        )
    }

    /// The unanswered requests, such as "upload 512 300" for 300 bytes at offset 512.
    var pending: [String] {
        state.withLock { $0.requests.map(\.bytes) }.map { bytes in
            bytes.withUnsafeBytes { bytes in
                guard let request = try? Request(bytes) else { return "invalid" }
                if case .readOn(let handle) = request.body { return "readOn \(handle)" }
                guard case .collection(let call) = request.body else { return "\(request.operation)" }
                let words = call.arguments.map { String(decoding: $0, as: UTF8.self) }
                return
                    "\(call.command) \(words[1]) \(call.command == .upload ? "\(call.arguments[2].count)" : words[2])"
            }
        }
    }

    func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        let bytes = batch.bytes
        state.withLock { $0.requests.append((bytes, sink)) }
    }

    func answer(_ reply: OwnedReply = OwnedReply(.result)) throws {
        let sink = try takeSink()
        reply.lend { sink.complete(0, $0) }
        runTimers()
    }

    func fail(_ code: ServiceError.Code, after milliseconds: UInt64 = 0) throws {
        state.withLock { $0.now += milliseconds }
        try takeSink().complete(0, .failed(ServiceError(code, "scripted")))
        runTimers()
    }

    private func takeSink() throws -> any ReplySink {
        try #require(state.withLock { $0.requests.isEmpty ? nil : $0.requests.removeFirst().sink })
    }

    private func runTimers() { while let body = state.withLock({ $0.timers.popLast() }) { body() } }

    // MARK: Unused

    func scan(_: ScanRequest, completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void) {}
    func census(
        _: Consistency,
        of _: Database?,
        in _: SlotSet?,
        for interest: ReadInterest?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) {}
    func keepScanPosition(_: [UInt8], after _: UInt64) -> UInt64 { 0 }
    func scanPosition(_: UInt64, completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void) {}
    func submit(_: ShardRequest, completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void) {}
    func block(_: BlockingRequest, completion: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void) {}
    func withdraw(_: UInt64) {}
    func status(completion: @escaping @Sendable (NodeStatus) -> Void) {}
    func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void) {}
}

/// The results that completions have delivered.
private final class Outcomes: Sendable {
    private let texts = Mutex<[String]>([])

    var all: [String] { texts.withLock { $0 } }

    var ofUpload: ValueUpload.Completion {
        { error in self.texts.withLock { $0.append(error?.code.rawValue ?? "ok") } }
    }

    var ofDownload: ValueDownload.Completion {
        { result in
            switch result {
            case .success(let bytes): self.texts.withLock { $0.append(String(decoding: bytes, as: UTF8.self)) }
            case .failure(let error): self.ofUpload(error)
            }
        }
    }
}

@Suite struct ValueUploadTests {
    private let service = SteppedService()
    private let outcomes = Outcomes()

    private func upload(_ counts: Int...) throws -> ValueUpload {
        let upload = try [UInt8]([1]).withUnsafeBytes {
            try ValueUpload(for: $0, in: service, owner: 7, timer: service.timer)
        }
        for count in counts { [UInt8](repeating: 9, count: count).withUnsafeBytes(upload.append) }
        return upload
    }

    @Test func `parts go out one at a time, and the client waits while two are not stored`() throws {
        let upload = try upload(500, 600)
        #expect(upload.isFull && service.pending == ["upload 0 512"])
        upload.waitForRoom(outcomes.ofUpload)
        #expect(outcomes.all == [])
        try service.answer()
        #expect(outcomes.all == ["ok"] && service.pending == ["upload 512 512"])
        upload.finish(outcomes.ofUpload)
        try service.answer()
        #expect(outcomes.all == ["ok"] && service.pending == ["upload 1024 76"])
        try service.answer()
        #expect(outcomes.all == ["ok", "ok"] && service.pending == [])
        #expect(upload.reference.withUnsafeBytes { UploadedValue($0)?.length } == 1_100)
    }

    @Test func `the reference does not depend on how the bytes arrived`() throws {
        let checksum = [UInt8](repeating: 9, count: 900).withUnsafeBytes { CRC32C.checksum($0) }
        let key = UploadedValue.key(owner: 7, number: 0, in: Slot(key: [1]))
        #expect(
            try upload(1, 0, 599, 300).reference == UploadedValue.reference(to: key, length: 900, checksum: checksum)
        )
    }

    @Test func `a part is repeated through a change of leader`() throws {
        let upload = try upload(512)
        upload.finish(outcomes.ofUpload)
        for code in [ServiceError.Code.unknownOutcome, .noLeader, .moving, .overloaded] {
            try service.fail(code)
            #expect(service.pending == ["upload 0 512"])
        }
        try service.answer()
        #expect(outcomes.all == ["ok"])
    }

    @Test(
        arguments: [(.diskFull, 0, .diskFull), (.conflict, 0, .conflict), (.unknownOutcome, 30_000, .timeout)]
            as [(ServiceError.Code, UInt64, ServiceError.Code)]
    )
    func `a lasting failure ends the upload, and its key is removed`(
        code: ServiceError.Code,
        after: UInt64,
        shown: ServiceError.Code
    ) throws {
        do {
            let upload = try upload(2_000)
            upload.waitForRoom(outcomes.ofUpload)
            try service.fail(code, after: after)
            [UInt8](repeating: 9, count: 2_000).withUnsafeBytes(upload.append)
            upload.finish(outcomes.ofUpload)
        }
        #expect(outcomes.all == [shown.rawValue, shown.rawValue] && service.pending == ["delete"])
    }

    @Test(arguments: [false, true])
    func `a cancelled upload removes its key only after its last part has ended`(succeeds: Bool) throws {
        do {
            let upload = try upload(2_000)
            upload.finish(outcomes.ofUpload)
            upload.cancel()
        }
        #expect(outcomes.all == [ServiceError.Code.unavailable.rawValue] && service.pending == ["upload 0 512"])
        if succeeds { try service.answer() } else { try service.fail(.noLeader) }
        #expect(outcomes.all.count == 1 && service.pending == ["delete"])
    }

    @Test func `an upload that has sent nothing leaves nothing to remove`() throws {
        _ = try upload(511)
        #expect(service.pending == [])
    }
}

@Suite struct ValueDownloadTests {
    private let service = SteppedService()
    private let outcomes = Outcomes()

    private static func opened(_ range: Range<Int>, handle: Int64, version: UInt64 = 5) -> OwnedReply {
        OwnedReply(.opened, version: version, integer: handle, value: OpenedString(key: [1], range: range).encoded)
    }

    private static func part(_ text: String, next handle: Int64 = 0, version: UInt64 = 5) -> OwnedReply {
        var value: [UInt8] = []
        Array(text.utf8).withUnsafeBytes { value.append(token: .bytes($0)) }
        return OwnedReply(.result, version: version, integer: handle, value: value)
    }

    /// Opens six bytes, delivers "ab", and asks for the next part.
    private func halfRead() throws -> ValueDownload {
        let download = try #require(
            ValueDownload(
                Self.opened(10..<16, handle: 1),
                from: service,
                consistency: .linearizable,
                timer: service.timer
            )
        )
        #expect(download.count == 6 && service.pending == [])
        download.next(outcomes.ofDownload)
        try service.answer(Self.part("ab", next: 2))
        #expect(service.pending == [])
        download.next(outcomes.ofDownload)
        #expect(service.pending == ["readOn 2"])
        return download
    }

    @Test func `parts are read on demand, each with the handle of the one before`() throws {
        let download = try halfRead()
        try service.answer(Self.part("cdef"))
        #expect(outcomes.all == ["ab", "cdef"] && download.isFinished)
    }

    @Test(arguments: [false, true]) func `a lost snapshot is replaced if the version is the same`(isLong: Bool) throws {
        let download = try halfRead()
        try service.fail(.cursorExpired)
        try service.fail(.noLeader)
        #expect(service.pending == ["getRange 12 15"])
        if isLong {
            try service.answer(Self.opened(12..<16, handle: 8))
            #expect(service.pending == ["readOn 8"])
        }
        try service.answer(Self.part("cdef"))
        #expect(outcomes.all == ["ab", "cdef"] && download.isFinished)
    }

    @Test(arguments: [opened(12..<16, handle: 8, version: 6), part("CDEF", version: 6), part("", version: 0), nil])
    func `bytes of another version are never delivered`(reply: OwnedReply?) throws {
        let download = try halfRead()
        try service.fail(.cursorExpired)
        if let reply { try service.answer(reply) } else { try service.fail(.wrongType) }
        #expect(outcomes.all == ["ab", ServiceError.Code.conflict.rawValue] && !download.isFinished)
    }

    @Test func `a download returns to its snapshot if a part times out and the key is gone`() throws {
        var opened = Self.opened(0..<2, handle: 1)
        opened.handle = AnswerHandle(id: 0) {}
        let download = try #require(
            ValueDownload(opened, from: service, consistency: .linearizable, timer: service.timer)
        )
        download.next(outcomes.ofDownload)
        try service.fail(.timeout)
        try service.answer(Self.part("", version: 0))
        #expect(service.pending == ["readOn 1"])
        try service.answer(Self.part("ab"))
        #expect(outcomes.all == ["ab"])
    }

    @Test func `a part that keeps failing ends the read`() throws {
        _ = try halfRead()
        try service.fail(.unavailable)
        try service.answer(Self.opened(12..<16, handle: 8))
        try service.fail(.unavailable, after: 30_000)
        #expect(outcomes.all == ["ab", ServiceError.Code.unavailable.rawValue] && service.pending == [])
    }

    @Test(arguments: ["", "cdefg"]) func `a part of an impossible length is an error`(text: String) throws {
        _ = try halfRead()
        try service.answer(Self.part(text))
        #expect(outcomes.all == ["ab", ServiceError.Code.internalError.rawValue])
    }
}
