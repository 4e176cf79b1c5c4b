import KVBase
import KVRequests

// Helpers that all stream commands use to open keys, parse ids and write replies.

extension CommandRun {
    /// Opens a stream, which is saved at the end if it has changed; nil if the key is absent.
    func stream(_ key: Bytes) throws -> StoredStream? {
        try (command.isWrite ? edit(key, .stream) : read(key, .stream)).map(StoredStream.init)
    }

    func createStream(_ key: Bytes) throws -> StoredStream { try StoredStream(replace(key, .stream)) }

    /// The stream and the group that the first two arguments name.
    func streamAndGroup() throws -> (stream: StoredStream, group: ConsumerGroup) {
        guard let stream = try stream(arguments[0]), let group = try stream.group(arguments[1]) else {
            throw ServiceError.noKeyOrGroup(arguments[0], arguments[1])
        }
        return (stream, group)
    }

    /// Returns the consumer group named by the command's second argument.
    func namedGroup(of stream: StoredStream) throws -> ConsumerGroup {
        guard let group = try stream.group(arguments[1]) else {
            let key = Database.name(of: arguments[0]).shown
            throw ServiceError.refused("NOGROUP No such consumer group '\(arguments[1].shown)' for key name '\(key)'")
        }
        return group
    }

    /// Finds or creates a consumer.
    func consumer(_ name: Bytes, of group: ConsumerGroup, in stream: StoredStream) throws -> Consumer {
        if let consumer = try stream.consumer(name, of: group) { return consumer }
        notice(.xgroupCreateconsumer, stream.records.key)
        return try stream.addConsumer(name, to: group)
    }

    // MARK: Ids

    func streamID(_ text: Bytes, missingSequence: UInt64 = 0) throws -> StreamID {
        guard let id = StreamID(text: text, missingSequence: missingSequence) else {
            throw ServiceError.refused("Invalid stream ID specified as stream command argument")
        }
        return id
    }

    /// Like `streamID`, but `-` and `+` are the smallest and the largest id.
    func streamIDOrExtreme(_ text: Bytes, missingSequence: UInt64 = 0) throws -> StreamID {
        text.matches("-") ? .zero : text.matches("+") ? .max : try streamID(text, missingSequence: missingSequence)
    }

    /// Parses an argument as the start or the end of a range of stream ids, and returns an inclusive bound.
    ///
    /// If the argument starts with `(`, the id that it names is excluded from the range.
    func bound(_ index: Int, isStart: Bool) throws -> StreamID {
        let (text, missing) = (arguments[index], isStart ? 0 : UInt64.max)
        guard text.count > 1, text.first == UInt8(ascii: "(") else {
            return try streamIDOrExtreme(text, missingSequence: missing)
        }
        let excluded = try streamID(text.dropFirst(), missingSequence: missing)
        guard let id = isStart ? excluded.next : excluded.previous else {
            throw ServiceError.refused("invalid \(isStart ? "start" : "end") ID for the interval")
        }
        return id
    }

    // MARK: The reply

    func reply(id: StreamID) throws {
        // The text has two numbers of up to 20 digits and a dash, and is written from its end.
        try withUnsafeTemporaryAllocation(byteCount: 41, alignment: 1) { text in
            let dash = text.store(decimal: id.sequence, before: text.count) - 1
            text[dash] = UInt8(ascii: "-")
            try reply(view: BytesView(rebasing: text[text.store(decimal: id.milliseconds, before: dash)...]))
        }
    }

    /// Replies with a number, or with null.
    func reply(count: Int64?) { reply(count.map(ResultToken.integer) ?? .null) }

    /// Replies with an entry, or with null.
    func reply(entry: StreamEntry?) throws {
        guard let entry else { return reply(.null) }
        let fields = try entry.fields()
        reply(.array(2))
        try reply(id: entry.id)
        reply(.array(fields.count))
        for field in fields { try reply(field) }
    }

    /// Whether the reply has room for another stream entry, given that it already holds `count` entries.
    ///
    /// The first entry always fits.
    func hasRoom(for entry: StreamEntry?, after count: Int, bytesMax: Int = StreamFormat.replyBytesMax) -> Bool {
        // Each field takes one byte more in the reply than in storage, so twice the stored size is an upper bound.
        count == 0 || result.count + 2 * (entry?.encodedFields.count ?? 0) <= bytesMax
    }
}

extension ServiceError {
    static var noSuchKey: ServiceError { refused("no such key") }

    static func noKeyOrGroup(_ key: Bytes, _ group: Bytes, isReading: Bool = false) -> ServiceError {
        refused(
            "NOGROUP No such key '\(Database.name(of: key).shown)' or consumer group '\(group.shown)'"
                + (isReading ? " in XREADGROUP with GROUP option" : "")
        )
    }

    static func subcommandSyntax(_ command: CollectionCommand) -> ServiceError {
        let names = command.name.uppercased().split(separator: "|")
        return refused("unknown subcommand or wrong number of arguments for '\(names[1])'. Try \(names[0]) HELP.")
    }
}

extension Bytes {
    /// The text, shortened for quoting in an error message.
    var shown: String { prefix(256).prefix { $0 != 0 }.text }
}
