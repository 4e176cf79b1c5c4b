import CLibYAML
import KVBase
import KVText

/// Parses a subset of YAML: one document of mappings, lists and scalars.
///
/// Anchors, aliases, tags, directives, further documents, complex keys and duplicate keys are rejected.
///
/// 1. The size is checked, and `TextDecoder` converts the bytes to UTF-8.
/// 2. libyaml turns them into events; each event becomes a node or a problem.
/// 3. A syntax error stops parsing. After any other problem, parsing continues.
struct YAMLReader {
    /// The maximum size of a YAML file, in bytes.
    static let fileBytesMax = 1024 * 1024
    /// The maximum nesting depth of mappings and lists; the schema needs only four levels.
    static let depthMax = 16

    private let name: String
    private(set) var problems: [ConfigurationProblem] = []
    private var hasFailed = false

    /// `name` is the file name to show in error messages.
    init(name: String) {
        self.name = name
    }

    /// Parses the document and returns its root.
    ///
    /// If the result is nil, `problems` says why.
    mutating func read(_ saved: [UInt8]) -> YAMLNode? {
        guard let bytes = text(of: saved) else { return nil }
        guard let parser = YAMLParserHandle(bytes) else {
            report(SourcePosition(line: 1, column: 1), "the file could not be read: out of memory")
            return nil
        }
        return readStream(parser)
    }

    private mutating func text(of bytes: [UInt8]) -> [UInt8]? {
        guard bytes.count <= Self.fileBytesMax else {
            report(
                SourcePosition(line: 1, column: 1),
                "the file has \(bytes.count) bytes; expected at most \(Self.fileBytesMax)"
            )
            return nil
        }
        var decoder = TextDecoder()
        let text = decoder.decode(bytes, isLast: true)
        guard let failure = decoder.failure else { return text }
        report(position(of: text.count, in: text), "\(failure)")
        return nil
    }

    private func position(of offset: Int, in bytes: [UInt8]) -> SourcePosition {
        let before = bytes[..<offset]
        let line = before.lazy.filter { $0 == UInt8(ascii: "\n") }.count + 1
        let start = before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
        let column = bytes[start..<offset].lazy.filter { $0 & 0xc0 != 0x80 }.count + 1
        return SourcePosition(line: line, column: column)
    }

    private mutating func report(_ position: SourcePosition, _ message: String) {
        problems.append(ConfigurationProblem(origin: .file(name, position), message: message))
    }

    // MARK: Events

    private mutating func readStream(_ parser: YAMLParserHandle) -> YAMLNode? {
        var root: YAMLNode?
        var documentCount = 0
        while let event = nextEvent(parser) {
            switch event.kind {
            case .streamStart, .documentEnd:
                continue
            case .streamEnd:
                if documentCount == 0 { report(event.position, "the file is empty; expected a mapping of settings") }
                return root
            case .documentStart:
                documentCount += 1
                if documentCount > 1 { report(event.position, "a second document; expected one document per file") }
                if event.hasDirective { report(event.position, "a directive; expected none in a configuration") }
            default:
                let node = readNode(event, parser, depth: 0)
                if root == nil { root = node }
            }
        }
        return nil
    }

    /// The node that begins with `event`, or nil if reading failed or the node is refused.
    private mutating func readNode(_ event: Event, _ parser: YAMLParserHandle, depth: Int) -> YAMLNode? {
        if event.hasAnchor {
            report(event.position, "an anchor; expected the value itself (anchors and aliases are not supported)")
        }
        if event.hasTag { report(event.position, "a tag; expected the value itself (tags are not supported)") }
        guard depth <= Self.depthMax else {
            report(event.position, "nested deeper than \(Self.depthMax); expected at most four levels")
            hasFailed = true
            return nil
        }
        switch event.kind {
        case .scalar(let text, let isPlain):
            return YAMLNode(content: .scalar(text, isPlain: isPlain), position: event.position)
        case .sequenceStart:
            return readSequence(event, parser, depth: depth)
        case .mappingStart:
            return readMapping(event, parser, depth: depth)
        case .alias:
            report(event.position, "an alias; expected the value itself (anchors and aliases are not supported)")
            return nil
        case .streamStart, .streamEnd, .documentStart, .documentEnd, .sequenceEnd, .mappingEnd, .other:
            report(event.position, "an unsupported structure; expected a mapping, a list or a scalar")
            hasFailed = true
            return nil
        }
    }

    private mutating func readSequence(_ start: Event, _ parser: YAMLParserHandle, depth: Int) -> YAMLNode? {
        var items: [YAMLNode] = []
        while !hasFailed, let event = nextEvent(parser) {
            if case .sequenceEnd = event.kind {
                return YAMLNode(content: .sequence(items), position: start.position)
            }
            if let item = readNode(event, parser, depth: depth + 1) { items.append(item) }
        }
        return nil
    }

    private mutating func readMapping(_ start: Event, _ parser: YAMLParserHandle, depth: Int) -> YAMLNode? {
        var pairs: [YAMLNode.Pair] = []
        var seen: [String: SourcePosition] = [:]
        while !hasFailed, let event = nextEvent(parser) {
            if case .mappingEnd = event.kind {
                return YAMLNode(content: .mapping(pairs), position: start.position)
            }
            let keyNode = readNode(event, parser, depth: depth + 1)
            guard !hasFailed, let valueEvent = nextEvent(parser) else { return nil }
            let value = readNode(valueEvent, parser, depth: depth + 1)
            guard case .scalar(let key, _) = keyNode?.content else {
                if keyNode != nil { report(event.position, "a key that is a mapping or list; expected a name") }
                continue
            }
            if let first = seen[key] {
                report(
                    event.position,
                    "duplicate key \(quoted(key)); expected it once (first at line \(first.line), column \(first.column))"
                )
                continue
            }
            seen[key] = event.position
            if let value { pairs.append(YAMLNode.Pair(key: key, position: event.position, value: value)) }
        }
        return nil
    }

    // MARK: libyaml

    private struct Event {
        enum Kind {
            case streamStart
            case streamEnd
            case documentStart
            case documentEnd
            case alias
            case scalar(String, isPlain: Bool)
            case sequenceStart
            case sequenceEnd
            case mappingStart
            case mappingEnd
            case other
        }
        var kind: Kind
        let position: SourcePosition
        var hasAnchor = false
        var hasTag = false
        var hasDirective = false
    }

    /// Returns the parser's next event.
    ///
    /// On a syntax error, the method reports the error and returns nil.
    private mutating func nextEvent(_ parser: YAMLParserHandle) -> Event? {
        guard !hasFailed else { return nil }
        var raw = yaml_event_t()
        guard parser.parse(&raw) else {
            reportSyntaxError(parser)
            hasFailed = true
            return nil
        }
        defer { yaml_event_delete(&raw) }
        var event = Event(
            kind: .other,
            position: SourcePosition(line: Int(raw.start_mark.line) + 1, column: Int(raw.start_mark.column) + 1)
        )
        switch raw.type {
        case YAML_STREAM_START_EVENT: event.kind = .streamStart
        case YAML_STREAM_END_EVENT: event.kind = .streamEnd
        case YAML_DOCUMENT_START_EVENT:
            event.kind = .documentStart
            let document = raw.data.document_start
            event.hasDirective =
                document.version_directive != nil || document.tag_directives.start != document.tag_directives.end
        case YAML_DOCUMENT_END_EVENT: event.kind = .documentEnd
        case YAML_ALIAS_EVENT: event.kind = .alias
        case YAML_SCALAR_EVENT:
            let scalar = raw.data.scalar
            // SAFETY: libyaml gives `length` bytes at `value`, alive until the event is deleted at the end of this
            // call.
            let text = String(decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length), as: UTF8.self)
            event.kind = .scalar(text, isPlain: scalar.style == YAML_PLAIN_SCALAR_STYLE)
            event.hasAnchor = scalar.anchor != nil
            event.hasTag = scalar.tag != nil
        case YAML_SEQUENCE_START_EVENT:
            event.kind = .sequenceStart
            event.hasAnchor = raw.data.sequence_start.anchor != nil
            event.hasTag = raw.data.sequence_start.tag != nil
        case YAML_SEQUENCE_END_EVENT: event.kind = .sequenceEnd
        case YAML_MAPPING_START_EVENT:
            event.kind = .mappingStart
            event.hasAnchor = raw.data.mapping_start.anchor != nil
            event.hasTag = raw.data.mapping_start.tag != nil
        case YAML_MAPPING_END_EVENT: event.kind = .mappingEnd
        default: event.kind = .other
        }
        return event
    }

    private mutating func reportSyntaxError(_ parser: YAMLParserHandle) {
        let error = parser.syntaxError
        let position = SourcePosition(line: error.line, column: error.column)
        if let cause = YAMLMistake.cause(in: parser.text(ofLine: error.line)) {
            report(position, "not valid YAML: \(cause)")
            return
        }
        report(position, "not valid YAML: \(error.text); expected `key: value` lines with consistent indentation")
    }
}
