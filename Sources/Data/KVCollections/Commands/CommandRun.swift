import KVBase
import KVRequests

/// One command while it runs: its arguments, the collections that it edits, and its reply so far.
///
/// The commands themselves are in one file for each type. They check their arguments in the same order as Redis, so
/// that a command with two faults gets the same error as in Redis.
final class CommandRun {
    private(set) var command: CollectionCommand
    /// The arguments after the name; the command's arity has been checked.
    private(set) var arguments = CallArguments()
    let workspace: Workspace
    /// How far logged time is ahead of real time; this is added to Unix times in the arguments.
    private(set) var millisecondsAhead: UInt64 = 0
    var draws = Draws(seed: 0, 0)
    var result: [UInt8] = []
    var rest: Listing?
    /// Whether `result` is an `OpenedString`.
    var isOpened = false
    /// The keyspace events that the command has recorded with `notice(_:_:)`.
    var notices: [(event: KeyEvent, key: Bytes)] = []
    /// The stream that XADD has opened, which stays open for the rest of a series.
    var appended: StoredStream?
    /// The rank and size of the stream's oldest entry, if trimming has read them; valid until entries are removed.
    var oldestEntry: (rank: Int?, fieldBytes: Int?) = (nil, nil)
    private var edited: [StoredCollection] = []

    init(_ command: CollectionCommand, _ workspace: Workspace) {
        self.command = command
        self.workspace = workspace
    }

    /// Takes the first or next request, keeping the open collections and the reply so far.
    ///
    /// Call it inside `outcome`, because the arguments count towards a limit.
    func turn(to request: CollectionRequest) throws {
        try workspace.spend(request.encodedArguments.count)
        (command, workspace.trimsInPlace) = (request.command, request.trimsInPlace)
        try arguments.read(request.encodedArguments)
        millisecondsAhead = min(request.millisecondsAhead, 1 << 48)
        draws = Draws(
            seed: workspace.context.secret ^ request.seed,
            workspace.context.revision &- workspace.context.revisionOrigin
        )
    }

    /// Runs `body` and saves the edited collections; a refusal discards all changes.
    func outcome(_ body: () throws -> Void) throws -> CommandOutcome {
        do {
            try body()
            for collection in edited { try collection.save() }
        } catch let refusal as ServiceError {
            return CommandOutcome(
                result: .failure(refusal),
                workBytes: workspace.workBytes,
                allowanceUse: workspace.allowance.use
            )
        }
        var changes = workspace.changes
        if workspace.context.recordsEvents { changes.events = try events(of: changes) }
        return CommandOutcome(
            result: .success(result),
            changes: changes,
            rest: rest,
            isOpened: isOpened,
            workBytes: workspace.workBytes,
            allowanceUse: workspace.allowance.use,
            hasFoundDamage: workspace.hasFoundDamage
        )
    }

    // MARK: Keys

    /// Opens a collection for reading; nil if the key is absent.
    func read(_ key: Bytes, _ type: ValueType, or other: ValueType? = nil) throws -> StoredCollection? {
        guard let row = try workspace.row(of: key) else { return nil }
        guard row.kind.type == type || row.kind.type == other else { throw ServiceError.wrongType }
        return try StoredCollection(key, row, workspace)
    }

    /// Opens a collection whose changes are saved when the command ends; nil if the key is absent.
    func edit(_ key: Bytes, _ type: ValueType) throws -> StoredCollection? {
        for index in edited.indices where edited[index].key.equals(key) { return edited[index] }
        guard let collection = try read(key, type) else { return nil }
        edited.append(collection)
        return collection
    }

    /// Like `edit`, but an absent key counts as an empty collection.
    func editOrCreate(_ key: Bytes, _ type: ValueType) throws -> StoredCollection {
        try edit(key, type) ?? replace(key, type)
    }

    /// Returns an empty collection that will overwrite the key when the command ends.
    ///
    /// Until then, reading the key with `read(_:_:or:)` still returns the old value.
    func replace(_ key: Bytes, _ type: ValueType) -> StoredCollection {
        let collection = StoredCollection(key, type, workspace)
        collection.isChanged = true
        edited.append(collection)
        return collection
    }

    /// Opens a string, whose changes the caller must save; nil if the key is absent.
    func openString(_ key: Bytes) throws -> StoredString? {
        try workspace.row(of: key).map { try StoredString(key, $0, workspace) }
    }

    /// The row of a string, with all its bytes; nil if the key is absent.
    func string(_ key: Bytes) throws -> KeyRow? {
        guard var row = try workspace.row(of: key) else { return nil }
        (row.bytes, row.kind) = (try contents(ofString: key, row), .string)
        return row
    }

    /// All bytes of a string, whether or not it is in pages.
    func contents(ofString key: Bytes, _ row: KeyRow) throws -> [UInt8] {
        row.kind == .string ? row.bytes : try StoredString(key, row, workspace).contents()
    }

    // MARK: Arguments

    func integer(_ index: Int) throws -> Int {
        guard let number = decimal(arguments.view(index)) else { throw ServiceError.notAnInteger }
        return Int(number)
    }

    /// Parses the argument at `index` as an integer.
    ///
    /// If it is not an integer or is below `minimum`, this throws an error with the text `message`.
    func integer(_ index: Int, atLeast minimum: Int, _ message: String) throws -> Int {
        guard let number = decimal(arguments.view(index)), number >= minimum else {
            throw ServiceError.refused(message)
        }
        return Int(number)
    }

    /// Parses an integer argument, and refuses `Int.min` because negating it would overflow.
    func symmetricInteger(_ index: Int) throws -> Int {
        let number = try integer(index)
        guard number != .min else {
            throw ServiceError.refused("value is out of range, value must between \(-Int.max) and \(Int.max)")
        }
        return number
    }

    func score(_ index: Int) throws -> Double {
        guard let score = ScoreText.read(arguments.view(index)) else { throw ServiceError.notAFloat }
        return score
    }

    func cursor(_ index: Int) throws -> UInt64 {
        guard let cursor = scanCursor(arguments.view(index)) else { throw ServiceError.refused("invalid cursor") }
        return cursor
    }

    /// Parses an argument that must be one of two keywords.
    ///
    /// Returns true for the first keyword and false for the second. Any other argument causes a syntax error.
    func choice(_ index: Int, _ first: StaticString, or second: StaticString) throws -> Bool {
        guard arguments[index].matches(first) || arguments[index].matches(second) else { throw ServiceError.syntax }
        return arguments[index].matches(first)
    }

    /// Whether the argument at `index` is `word` and at least `values` arguments follow it.
    @inline(__always)
    func isOption(_ index: Int, _ word: StaticString, values: Int = 0) -> Bool {
        index + values < arguments.count && isWord(arguments.view(index), word)
    }

    // MARK: The reply

    func reply(_ token: ResultToken) { result.append(token: token) }

    func reply(_ number: Int) { reply(.integer(Int64(number))) }

    func reply(_ isTrue: Bool) { reply(isTrue ? 1 : 0) }

    /// Replies with bytes, or with null.
    func reply(_ bytes: Bytes?) throws {
        guard let bytes else { return reply(.null) }
        try bytes.withUnsafeBytes { try reply(view: $0) }
    }

    @inline(__always)
    func reply(view: UnsafeRawBufferPointer) throws {
        try makeRoom(forReplyOf: view.count)
        reply(.bytes(view))
    }

    /// Checks that the reply may grow by `byteCount` bytes, and charges them to the command's work limit.
    func makeRoom(forReplyOf byteCount: Int) throws {
        let total = result.count + byteCount
        guard Limit.collectionReplyBytes.admits(total) || workspace.allowance.admits(total) else {
            throw ServiceError.repliesTooMuch
        }
        try workspace.spend(byteCount + 16)
    }

    /// Replies with a key's name, without its database prefix.
    func reply(key: Bytes) throws { try reply(Database.name(of: key)) }

    /// Writes a reply whose length is not known in advance.
    ///
    /// `body` writes the values and returns the header, which is then inserted before them.
    func replyWithHeader(_ body: () throws -> [ResultToken]) rethrows {
        let start = result.count
        var header: [UInt8] = []
        for token in try body() { header.append(token: token) }
        result.insert(contentsOf: header, at: start)
    }
}

/// The ranks from `start` through `stop`, where negative numbers count from the end.
func ranks(from start: Int, through stop: Int, count: Int) -> Range<Int> {
    let (first, last) = (max(0, start < 0 ? start + count : start), min(count - 1, stop < 0 ? stop + count : stop))
    return first <= last ? first..<last + 1 : 0..<0
}
