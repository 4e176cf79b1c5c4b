/// Generates the puts, gets, deletes and scripts for one load thread.
final class LoadSource: MeteredSource {
    private(set) var meter: LoadMeter
    private let settings: LoadSettings
    private var random: SplitMix
    private var keys: KeyChooser
    private let values: ValuePool

    /// Creates the source for one thread; `begin` is the start time that all threads share.
    init(_ settings: LoadSettings, thread: Int, begin: UInt64) {
        self.settings = settings
        meter = LoadMeter(settings, thread: thread, begin: begin)
        random = settings.random(thread: thread)
        keys = KeyChooser(settings.keys, start: UInt64(thread), step: UInt64(settings.threads))
        values = ValuePool(offsetCount: 4_096, valueBytesMax: settings.valueBytes.upperBound, seed: settings.seed)
    }

    @inline(__always)
    func nextDue(_ now: UInt64) -> UInt64? { meter.nextDue(now) }

    func issue(into queue: ByteQueue, due: UInt64) -> UInt64 {
        meter.operationIssued()
        let kind = settings.mix.kind(random.next())
        let number = keys.draw(random.next())
        switch kind {
        case .put, .script:
            if kind == .put { queue.append("*3\r\n$3\r\nSET\r\n") } else { queue.appendScriptStart() }
            keys.append(number, to: queue)
            let range = settings.valueBytes
            let drawn = random.next()
            values.append(count: range.lowerBound + Int(drawn % UInt64(range.count)), random: drawn, to: queue)
        case .get:
            queue.append("*2\r\n$3\r\nGET\r\n")
            keys.append(number, to: queue)
        case .delete:
            queue.append("*2\r\n$3\r\nDEL\r\n")
            keys.append(number, to: queue)
        }
        return UInt64(kind.rawValue)
    }

    func completed(_ request: IssuedRequest, _ reply: ScannedReply, now: UInt64) {
        let kind = Int(request.tag)
        switch reply.kind {
        case .error: meter.failed(request, code: reply.errorCode, now: now)
        case .null: meter.succeeded(request, kind: kind, isAbsent: true, now: now)
        case .integer(let count): meter.succeeded(request, kind: kind, isAbsent: count == 0, now: now)
        case .simple, .bulk, .array: meter.succeeded(request, kind: kind, isAbsent: false, now: now)
        }
    }

    func failed(_ request: IssuedRequest, _ failure: RequestFailure, now: UInt64) {
        meter.failed(request, code: failure.code, now: now)
    }
}
