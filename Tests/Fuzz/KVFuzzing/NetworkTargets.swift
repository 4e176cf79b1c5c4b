import KVBase
import KVConfiguration
import KVRESPReader
import KVRequests
import KVTransport
import NIOCore

@testable import KVPeer
@testable import KVRedisCommands

/// The fuzz targets for network input and for the configuration file.
enum NetworkTargets {
    static let all = [
        FuzzTarget(name: "resp", seeds: NetworkSeeds.requests) { readRequests($0) },
        FuzzTarget(name: "resp-reply", seeds: replies) { readReplies(Array($0)) },
        FuzzTarget(name: "scan-position", seeds: scanPositions) { readScanPosition(Array($0)) },
        FuzzTarget(name: "peer-frame", seeds: NetworkSeeds.frames) { readFrames($0) },
        FuzzTarget(name: "peer-message", seeds: NetworkSeeds.envelopes) { readEnvelope($0) },
        FuzzTarget(name: "yaml", seeds: NetworkSeeds.configurations) { readConfiguration($0) },
    ]

    // MARK: RESP

    @Sendable private static func scanPositions() -> [[UInt8]] {
        var (position, gaps) = (ScanPosition([1, 2, 0], SlotSet([3...9])), ScanGaps())
        let plain = position.bytes
        gaps.note(noKeysFrom: [9, 0], under: [])
        gaps.note(noKeysFrom: [1, 7, 0], under: [1])
        position.gaps = gaps
        return [plain, position.bytes]
    }

    private static func readScanPosition(_ bytes: [UInt8]) {
        var position = ScanPosition(bytes)
        let key = position.key
        guard let next = position.gaps?.skip(from: key) else { return }
        require(!next.lexicographicallyPrecedes(key), "a scan goes backwards")
        consume(position.gaps?.prefixToLookUp(afterPageFrom: key, to: next, under: []))
        consume(position.bytes)
    }

    @Sendable private static func replies() -> [[UInt8]] {
        ["+OK\r\n-ERR no\r\n:1\r\n_\r\n", "%1\r\n$1\r\na\r\n~2\r\n,1.5\r\n#t\r\n", "=6\r\ntxt:ab\r\n*-1\r\n"]
            .map { Array($0.utf8) }
    }

    /// Checks that replies parse the same whether they arrive whole or byte by byte.
    private static func readReplies(_ bytes: [UInt8]) {
        consume(ReplyReader.replies(in: bytes))
        for truncates in [false, true] {
            let limits = RESPReader.Limits(
                lineBytesMax: 32,
                stringBytesMax: 16,
                truncatesStrings: truncates,
                depthMax: 8
            )
            let (whole, split) = (read([bytes], limits), read(bytes.map { [$0] }, limits))
            require(whole == split, "\(whole) whole, \(split) in pieces")
        }
    }

    private static func read(_ pieces: [[UInt8]], _ limits: RESPReader.Limits) -> ([RESPReply], RESPReader.Failure?) {
        var reader = RESPReader(limits)
        var buffer = ByteBuffer()
        var replies: [RESPReply] = []
        for piece in pieces {
            buffer.writeBytes(piece)
            do {
                while let reply = try reader.next(&buffer) { replies.append(reply) }
            } catch { return (replies, error) }
        }
        return (replies, nil)
    }

    private struct Parsed: Equatable {
        var commands: [[[UInt8]]] = []
        var problem: String?
    }

    /// A stream must parse the same whole and in pieces; the first byte chooses the split.
    static func readRequests(_ bytes: UnsafeRawBufferPointer) {
        guard let first = bytes.first else { return }
        let stream = Array(bytes[1...])
        let whole = parse(stream, arriving: [stream.count])
        let cut = parse(
            stream,
            arriving: stride(from: 1 + Int(first) % 7, to: stream.count, by: 1 + Int(first) % 5) + [stream.count]
        )
        require(whole == cut, "\(whole) whole, \(cut) in pieces")
        let (unread, unreadCut) = (parseUnread([stream]), parseUnread(stream.map { [$0] }))
        require(unread == unreadCut, "unread commands: \(unread) whole, \(unreadCut) in pieces")
    }

    private static func parseUnread(_ pieces: [[UInt8]]) -> [Int: [[UInt8]]] {
        let chunks = CircularBuffer(pieces.map { ByteBuffer(bytes: $0) })
        var unread = UnreadCommands(ByteBuffer(), at: 0, before: chunks, smallParser(), within: nil)
        var commands: [Int: [[UInt8]]] = [:]
        while !unread.readSlice({ words, offset in commands[offset] = (0..<words.count).map { Array(words[$0]) } }) {}
        return commands
    }

    private static func smallParser() -> RequestParser {
        var settings = RESPSettings(node: NodeID(1), softwareVersion: "0") { 0 }
        settings.sendsSequences = false
        settings.inlineBytesMax = 64
        settings.argumentsMax = 64
        settings.commandBytesMax = 4096
        return RequestParser(settings, plainBytesMax: 16)
    }

    private static func parse(_ stream: [UInt8], arriving ends: some Sequence<Int>) -> Parsed {
        var parser = smallParser()
        var parsed = Parsed()
        var start = 0
        for end in ends {
            while start < end {
                let step = stream.withUnsafeBytes { all in
                    let bytes = UnsafeRawBufferPointer(rebasing: all[start..<end])
                    var step = parser.parse(bytes)
                    while case .longArgument(let argument) = step {
                        step =
                            argument.length > 1024 ? .oversized("too long") : parser.take(argument, in: bytes, after: 0)
                    }
                    return step
                }
                switch step {
                case .incomplete, .longArgument: break
                case .malformed(let text):
                    parsed.problem = text
                    return parsed
                case .oversized(let reason):
                    parsed.commands.append([Array(reason.utf8)])
                    parser.skipCommand()
                    continue
                case .skipped(let size):
                    require(size > 0 && start + size <= end, "\(size) bytes skipped of \(end - start)")
                    start += size
                    continue
                case .command(let size):
                    require(size > 0 && start + size <= end, "a command of \(size) bytes in \(end - start)")
                    parsed.commands.append(words(of: parser, in: stream[start..<(start + size)]))
                    start += size
                    parser.reset()
                    continue
                case .inlineCommand(let size):
                    require(size > 0 && start + size <= end, "a command of \(size) bytes in \(end - start)")
                    parsed.commands.append(words(of: parser, in: parser.inlineBytes[...]))
                    start += size
                    parser.reset()
                    continue
                }
                break
            }
        }
        return parsed
    }

    /// Copies the arguments with bounds checks, which `Arguments` leaves out.
    private static func words(of parser: RequestParser, in command: ArraySlice<UInt8>) -> [[UInt8]] {
        let ranges = command.withUnsafeBytes { bytes in parser.withArguments(in: bytes) { Array($0.ranges) } } ?? []
        return ranges.map {
            Array(command[(command.startIndex + $0.offset)..<(command.startIndex + $0.offset + $0.count)])
        }
    }

    // MARK: Peers

    /// Decodes the input as a whole peer stream, including the magic number.
    static func readFrames(_ bytes: UnsafeRawBufferPointer) {
        var decoder = PeerFrameDecoder()
        decoder.frameBytesMax = 1 << 16
        var buffer = ByteBuffer(bytes: bytes)
        while let frame = try? decoder.next(&buffer) { consume(try? PeerMessage.decode(frame)) }
    }

    /// Splits the input into an envelope and a payload, and wraps them in a frame with valid lengths and checksum.
    static func readEnvelope(_ bytes: UnsafeRawBufferPointer) {
        var input = FuzzInput(bytes)
        let serialized = input.piece()
        let payload = input.remainder()
        guard let envelope = try? WireEnvelope(serializedBytes: serialized) else { return }
        var buffer = ByteBuffer()
        PeerFrameEncoder.encodeMagic(into: &buffer)
        guard (try? PeerFrameEncoder.encode(envelope, payloads: [payload], into: &buffer)) != nil else { return }
        var decoder = PeerFrameDecoder()
        decoder.frameBytesMax = 1 << 20
        guard let frame = try? decoder.next(&buffer) else { return }
        guard let messages = try? PeerMessage.decode(frame) else { return }
        // Decoded messages must survive being encoded again.
        var again = WireEnvelope()
        var payloads: [[UInt8]] = []
        for message in messages { again.messages.append(message.wire(payloads: &payloads)) }
        var second = ByteBuffer()
        PeerFrameEncoder.encodeMagic(into: &second)
        guard (try? PeerFrameEncoder.encode(again, payloads: payloads, into: &second)) != nil else { return }
        var reader = PeerFrameDecoder()
        reader.frameBytesMax = 1 << 21
        guard let copy = try? reader.next(&second), let copies = try? PeerMessage.decode(copy) else {
            preconditionFailure("messages that were read do not read again")
        }
        require(copies == messages, "messages differ after another journey")
    }

    // MARK: Configuration

    static func readConfiguration(_ bytes: UnsafeRawBufferPointer) {
        do throws(ConfigurationError) {
            consume(
                try ConfigurationLoader.load(.init(file: ("f.yaml", Array(bytes)), environment: [:], flags: []))
            )
        } catch {
            require(!error.problems.isEmpty, "a refusal without a problem")
            consume(error.problems.map(\.description))
        }
    }
}
