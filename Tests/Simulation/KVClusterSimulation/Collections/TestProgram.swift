import KVBase
import KVRequests

/// A test script that imitates a command by reading an element and then writing it.
///
/// The script matches the real command only if no other write runs between the read and the write.
struct TestProgram {
    enum Kind: String {
        case hincrby
        case sadd
        case zincrby
    }

    let kind: Kind
    let key: String
    let member: String
    var amount: Int64 = 0
    /// Whether the program's writes take effect.
    var isCommitted = true

    var bytes: [UInt8] { Array("\(kind) \(key) \(member) \(amount) \(isCommitted)".utf8) }

    /// Returns the reply; nil if a command was refused.
    fileprivate func run(on keys: any ProgramKeys) -> ResultToken? {
        func call(_ command: CollectionCommand, _ arguments: String...) -> CollectionResult? {
            var batch = RequestBatch()
            KeyCommand.collection(command, [key] + arguments).append(to: &batch)
            var result: CollectionResult?
            batch.bytes.withUnsafeBytes { request in
                keys.serve(request) { result = try? CollectionResult(OwnedReply(copying: $0)) }
            }
            return result
        }
        switch kind {
        case .hincrby:
            guard let old = call(.hget, member) else { return nil }
            let sum = (old.bytes.flatMap { Int64(String(decoding: $0, as: UTF8.self)) } ?? 0) + amount
            return call(.hset, member, "\(sum)").map { _ in .integer(sum) }
        case .sadd:
            guard let present = call(.sismember, member)?.integer else { return nil }
            return present == 1 ? .integer(0) : call(.sadd, member).map { _ in .integer(1) }
        case .zincrby:
            guard let old = call(.zscore, member), call(.zadd, "\((old.score ?? 0) + Double(amount))", member) != nil
            else { return nil }
            // A program must see its own writes.
            return call(.zscore, member).map { $0.score.map { .score($0) } ?? .null }
        }
    }
}

extension RequestBatch {
    /// Wraps these requests in a program that runs them in order and replies like a transaction.
    ///
    /// The program declares the keys of its first `declaredCount` requests. Its first byte is twice that count, plus 1
    /// to commit. This byte also distinguishes the program from a `TestProgram`, whose encoding starts with a letter.
    func asProgram(isCommitted: Bool, declaring declaredCount: Int = 0) -> RequestBatch {
        var (code, batch) = ([UInt8(2 * declaredCount + (isCommitted ? 1 : 0))], RequestBatch())
        precondition(code[0] < UInt8(ascii: "a"), "too many declared keys")
        for item in items { code.append(lengthPrefixed: Array(bytes[Int(item.offset)...].prefix(Int(item.length)))) }
        // The program is routed by the first key of its first request.
        let first = withRequest(items[0], firstKey(of:))
        first.withUnsafeBytes { batch.program(code, key: $0, tag: 0) }
        return batch
    }
}

private func firstKey(of bytes: UnsafeRawBufferPointer) -> [UInt8] {
    guard let request = try? Request(bytes, from: .logged) else { return [] }
    guard case .across(let inner) = request.body else { return Array(request.key) }
    return firstKey(of: inner)
}

/// Runs programs encoded by `TestProgram` or `RequestBatch.asProgram`.
///
/// A failed `TestProgram` returns an empty answer.
struct TestProgramRunner: ProgramRunner {
    var onRun: @Sendable () -> Void = {}

    func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
        onRun()
        guard program[0] >= UInt8(ascii: "a") else {
            return ProgramOutcome(answer: serve(ArraySlice(program[1...]), on: keys), isCommitted: program[0] % 2 == 1)
        }
        let words = String(decoding: program, as: UTF8.self).split(separator: " ").map(String.init)
        guard words.count == 5, let kind = TestProgram.Kind(rawValue: words[0]), let amount = Int64(words[3]) else {
            preconditionFailure("\(words) is not a test program")
        }
        let program = TestProgram(kind: kind, key: words[1], member: words[2], amount: amount)
        guard let reply = program.run(on: keys) else { return ProgramOutcome(answer: [], isCommitted: false) }
        var answer: [UInt8] = []
        answer.append(token: reply)
        return ProgramOutcome(answer: answer, isCommitted: words[4] == "true")
    }

    func declaredKeys(of program: UnsafeRawBufferPointer) -> [[UInt8]] {
        var reader = ByteReader(program)
        guard let first = try? reader.readByte(), first < UInt8(ascii: "a") else { return [] }
        return (0..<first / 2).compactMap { _ in (try? reader.readLengthPrefixed()).map(firstKey(of:)) }
    }

    private func serve(_ requests: ArraySlice<UInt8>, on keys: any ProgramKeys) -> [UInt8] {
        requests.withUnsafeBytes { bytes in
            var (reader, replies) = (ByteReader(bytes), [UInt8]())
            while let request = try? reader.readLengthPrefixed() {
                keys.serve(request) { ReplyFormat.append($0, tag: 0, to: &replies) }
            }
            return replies
        }
    }
}
