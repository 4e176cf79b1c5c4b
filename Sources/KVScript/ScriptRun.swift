/// One run of a script: its variables and what it may use.
///
/// 1. The host makes a run, sets globals, and calls `run`. It runs on the caller's thread to its end.
/// 2. Everything that takes time counts as steps, everything that takes memory as bytes, every call and nesting as depth; past a
///    bound the run ends with an error that the script cannot catch.
/// 3. At the end all tables and functions forget what they hold: they may know each other.
/// 4. A text that the script loads has a run of its own within this one, with the same globals and the same limits.
///
/// Globals are the host's: a script cannot set one, nor read one that is not there.
package final class ScriptRun {
    /// What a run may take.
    package struct Limits: Sendable {
        /// How many steps: a statement or an expression is one, a function of the library one for each 16 bytes that it goes through.
        ///
        /// A step takes 20 to 70 ns, and meanwhile the event loop sends no heartbeats: all of them must take less than an interval of these.
        package var steps = 500_000
        /// How many bytes may be made, those thrown away again included.
        package var bytes = 64 << 20
        /// How deep calls and expressions may stand in each other.
        package var depth = 600

        /// The defaults.
        package init() {}
    }

    /// A function's variables.
    final class Frame {
        var cells: [Cell]
        let captured: [Cell]
        /// What was given beyond the parameters.
        let extra: [ScriptValue]

        init(slotCount: Int, _ captured: [Cell], _ extra: [ScriptValue]) {
            cells = Array(repeating: Self.unused, count: slotCount)
            self.captured = captured
            self.extra = extra
        }

        /// Stands where no variable is yet; nothing is ever written to it.
        private static let unused = Cell(.null)
    }

    /// How a block ended.
    enum Flow {
        case onward
        case left
        case gaveBack([ScriptValue])
        /// With the call in `next`, whose values it gives back.
        case callsLast
    }

    /// A call of the script's function that takes the place of its caller's.
    struct LastCall {
        let function: Int
        let captured: [Cell]
        let arguments: [ScriptValue]
        let line: Int
    }

    /// What the run has used and where it stands.
    ///
    /// While a function of another text runs, that text's run has it.
    private struct Meter {
        var steps = 0
        var bytes = 0
        var depth = 0
        /// The lines of the calls of the script's functions that are under way; 0 for those that others took the place of.
        var callers: [Int] = []
        /// The line of the newest call.
        var line = 0
        /// Whether the newest call stands in the script: errors of what the library calls have no line.
        var isByScript = true
        /// For `math.random`.
        var random: ScriptRandom
    }

    let script: Script
    let limits: Limits
    /// What the script finds by names that are none of its variables: the host's, and of the library what was asked for.
    private var globals: [[UInt8]: ScriptValue]
    private var tables: [ScriptTable] = []
    private var functions: [ScriptFunction] = []
    private var meter: Meter
    var next: LastCall?
    /// The runs of the texts that were loaded; only the script's own run has any.
    private var chunks: [ScriptRun] = []
    /// The script's own run, for that of a text that was loaded.
    private unowned let owner: ScriptRun?
    /// 0 for the script, from 1 on for the texts that it loaded.
    let number: Int

    /// A run of a script with the library and these globals, whose tables are the run's from now on.
    ///
    /// `math.random` draws by `seed`, unless the script chooses one itself.
    package init(
        _ script: Script,
        globals: [String: ScriptValue] = [:],
        limits: Limits = Limits(),
        seed: UInt64 = .random(in: .min ... .max)
    ) {
        self.script = script
        self.limits = limits
        self.globals = Dictionary(uniqueKeysWithValues: globals.map { (Array($0.key.utf8), $0.value) })
        meter = Meter(random: ScriptRandom(seed))
        owner = nil
        number = 0
        for case .table(let table) in globals.values { tables.append(table) }
    }

    /// The run of a text that a script loaded.
    private init(_ script: Script, number: Int, of owner: ScriptRun) {
        self.script = script
        limits = owner.limits
        globals = [:]
        meter = Meter(random: ScriptRandom(0))
        self.owner = owner
        self.number = number
    }

    deinit {
        for table in tables { table.removeAll() }
        for function in functions { function.forget() }
    }

    /// Runs the script to its end.
    /// - Returns: what it gives back; its tables are there for as long as the run.
    /// - Throws: the error that it did not catch, or the limit that it reached.
    package func run() throws(ScriptError) -> [ScriptValue] {
        try call(.function(makeFunction(0, [])), [])
    }

    /// The line of the newest call.
    package var line: Int { meter.line }

    /// How many bytes were made.
    var byteCount: Int { meter.bytes }

    /// Where an error says that it is.
    func location(_ line: Int) -> String { "\(script.name):\(line):" }

    /// The next number for `math.random`: from 0 up to 1, which is left out.
    func draw() -> Double { meter.random.next() }

    func seed(_ number: Double) { meter.random = ScriptRandom(chosen: number) }

    /// What a name stands for that is no variable; nil where it is none.
    func global(_ name: [UInt8]) -> ScriptValue? {
        if let owner { return owner.global(name) }
        if let known = globals[name] { return known }
        let found = name.elementsEqual("_G".utf8) ? .table(allGlobals()) : ScriptLibrary.value(name)
        if case .table(let table)? = found { tables.append(table) }
        globals[name] = found
        return found
    }

    private func allGlobals() -> ScriptTable {
        let table = ScriptTable()
        let names = Set(globals.keys).union(ScriptLibrary.names).sorted { $0.lexicographicallyPrecedes($1) }
        for name in names { table.set(.string(name), global(name) ?? .null) }
        table.set(.text("_G"), .table(table))
        table.use = .readingWhatIsThere
        return table
    }

    /// Reads a text as a function.
    /// - Returns: the function; `nil` and an error's text where it is none.
    func load(_ source: [UInt8], name: [UInt8]) throws(ScriptError) -> [ScriptValue] {
        // Reading a byte takes as long as some steps, and what was read takes several times the room.
        try spend(steps: 8 * source.count, bytes: 64 * source.count)
        guard meter.depth + ScriptParser.depthMax <= limits.depth else { throw failure("stack overflow") }
        do throws(ScriptSyntaxError) {
            let script = try Script(source, name: Script.name(of: name))
            let first = owner ?? self
            let chunk = ScriptRun(script, number: first.chunks.count + 1, of: first)
            first.chunks.append(chunk)
            let function = ScriptFunction("?", .closure(0, []), chunk: chunk.number)
            return [.function(function)]
        } catch {
            return [.null, .text(error.message)]
        }
    }

    // MARK: Limits

    /// Counts steps, and bytes that are made.
    package func spend(steps: Int = 1, bytes: Int = 0) throws(ScriptError) {
        meter.steps += steps
        meter.bytes += bytes
        guard meter.steps <= limits.steps else {
            throw ScriptError(
                .text("the script exceeded the limit of \(limits.steps) steps"),
                line: line,
                isFinal: true
            )
        }
        guard meter.bytes <= limits.bytes else {
            throw ScriptError(.text("the script allocated more than \(limits.bytes) bytes"), line: line, isFinal: true)
        }
    }

    /// Counts the bytes that a function of the library goes through.
    func spend(goingThrough count: Int) throws(ScriptError) { try spend(steps: count >> 4) }

    /// Counts a string that a table looks for: it is hashed and compared.
    func spend(lookingFor key: ScriptValue) throws(ScriptError) {
        if case .string(let bytes) = key { try spend(goingThrough: bytes.count) }
    }

    /// Whether two values are the same.
    func areEqual(_ one: ScriptValue, _ other: ScriptValue) throws(ScriptError) -> Bool {
        if case .string(let one) = one, case .string(let other) = other {
            guard one.count == other.count else { return false }
            try spend(goingThrough: one.count)
        }
        return one == other
    }

    func deeper(at index: Int? = nil) throws(ScriptError) {
        meter.depth += 1
        guard meter.depth <= limits.depth else {
            throw index.map { fault("stack overflow", at: $0) } ?? failure("stack overflow")
        }
    }

    func shallower() { meter.depth -= 1 }

    /// An error at the newest call, as the library's functions find them.
    package func failure(_ what: String) -> ScriptError {
        ScriptError(.text(meter.isByScript ? "\(location(line)) \(what)" : what), line: line)
    }

    /// The line at which `error` says that it was called, by its level.
    func line(ofLevel level: Int) -> Int? {
        switch level {
        case 1: return meter.isByScript ? line : nil
        case 2...:
            guard meter.callers.count >= level - 1 else { return nil }
            let line = meter.callers[meter.callers.count - level + 1]
            return line > 0 ? line : nil
        default: return nil
        }
    }

    // MARK: Making things

    /// A new table of this run.
    package func makeTable(_ list: [ScriptValue] = []) throws(ScriptError) -> ScriptTable {
        try spend(bytes: 128 + 16 * list.count)
        let table = ScriptTable(list)
        tables.append(table)
        return table
    }

    func makeFunction(_ index: Int, _ captured: [Cell]) throws(ScriptError) -> ScriptFunction {
        try spend(bytes: 64 + 8 * captured.count)
        let function = ScriptFunction("?", .closure(index, captured), chunk: number)
        functions.append(function)
        return function
    }

    /// A string that was made.
    func made(_ bytes: [UInt8]) throws(ScriptError) -> ScriptValue {
        try spend(steps: bytes.count >> 4, bytes: bytes.count)
        return .string(bytes)
    }

    // MARK: Calls

    /// Calls a function for the library or the host.
    package func call(_ function: ScriptValue, _ arguments: [ScriptValue]) throws(ScriptError) -> [ScriptValue] {
        try enter(function, arguments, byScript: false)
    }

    private func enter(
        _ function: ScriptValue,
        _ arguments: [ScriptValue],
        byScript: Bool,
        isMethodCall: Bool = false
    ) throws(ScriptError) -> [ScriptValue] {
        guard case .function(let function) = function else {
            throw failure("attempt to call a \(function.typeName) value")
        }
        // They are copied.
        if arguments.count > 8 { try spend(steps: arguments.count >> 2) }
        let before = meter.isByScript
        meter.isByScript = byScript
        defer { meter.isByScript = before }
        try deeper()
        defer { shallower() }
        switch function.kind {
        case .host(let body):
            return try body(self, ScriptArguments(arguments, of: function.name, isMethodCall: isMethodCall))
        case .closure(let index, let captured):
            guard function.chunk == number else { return try call(inOtherText: function, arguments) }
            return try call(index, captured, arguments)
        }
    }

    /// Calls a function of another text, whose run counts on from here.
    private func call(
        inOtherText function: ScriptFunction,
        _ arguments: [ScriptValue]
    ) throws(ScriptError) -> [ScriptValue] {
        let first = owner ?? self
        let other = function.chunk == 0 ? first : first.chunks[function.chunk - 1]
        swap(&meter, &other.meter)
        defer { swap(&meter, &other.meter) }
        return try other.enter(.function(function), arguments, byScript: true)
    }

    /// Runs a function of this text, and those whose calls take the place of its own.
    private func call(
        _ index: Int,
        _ captured: [Cell],
        _ arguments: [ScriptValue]
    ) throws(ScriptError) -> [ScriptValue] {
        let (caller, depth) = (line, meter.callers.count)
        meter.callers.append(caller)
        defer {
            meter.callers.removeLast(meter.callers.count - depth)
            meter.line = caller
        }
        var call = LastCall(function: index, captured: captured, arguments: arguments, line: caller)
        while true {
            switch try run(script.functions[call.function].body, frame(for: call)) {
            case .gaveBack(let values): return values
            case .callsLast:
                guard let last = next else { return [] }
                next = nil
                if last.arguments.count > 8 { try spend(steps: last.arguments.count >> 2) }
                if meter.callers.count == depth + 1 { meter.callers.append(0) }
                meter.line = last.line
                call = last
            case .onward, .left: return []
            }
        }
    }

    private func frame(for call: LastCall) -> Frame {
        let function = script.functions[call.function]
        let extra = function.takesMore ? Array(call.arguments.dropFirst(function.parameterCount)) : []
        let frame = Frame(slotCount: function.slotCount, call.captured, extra)
        for slot in 0..<function.parameterCount {
            frame.cells[slot] = Cell(slot < call.arguments.count ? call.arguments[slot] : .null)
        }
        return frame
    }

    /// Calls what an expression stands for, at its line.
    func call(
        _ function: ScriptValue,
        _ arguments: [ScriptValue],
        at index: Int,
        _ what: () -> String
    ) throws(ScriptError) -> [ScriptValue] {
        guard case .function = function else { throw fault("attempt to call \(what())", at: index) }
        let before = line
        meter.line = Int(script.lines[index])
        defer { meter.line = before }
        let isMethodCall = if case .method = script.expressions[index] { true } else { false }
        return try enter(function, arguments, byScript: true, isMethodCall: isMethodCall)
    }

    /// An error at an expression.
    func fault(_ what: String, at index: Int) -> ScriptError {
        let line = Int(script.lines[index])
        return ScriptError(.text("\(self.location(line)) \(what)"), line: line)
    }
}
