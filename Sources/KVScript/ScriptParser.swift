/// Reads a script: statements here, expressions in `ScriptParser+Expressions.swift`.
struct ScriptParser {
    /// What is known of a function while it is read.
    struct Scope {
        /// The names of the variables that are known now; a variable's index is its slot.
        var locals: [[UInt8]] = []
        var captured: [[UInt8]] = []
        var loops = 0
        var function = Script.Function()
    }

    /// How deep statements and expressions may stand in each other.
    static let depthMax = 120
    /// How many variables a function may know at once, as in Lua.
    static let localsMax = 200

    private var lexer: ScriptLexer
    private(set) var token = ScriptToken.end
    /// The line of `token`.
    private(set) var line = 1
    private(set) var shown = ""
    /// The token behind `token`, where it was looked at.
    private var ahead: (token: ScriptToken, line: Int, shown: String)?
    private var depth = 0
    var script = Script()
    var scopes = [Scope()]
    private var stringIndices: [[UInt8]: Int] = [:]

    init(_ source: [UInt8]) throws(ScriptSyntaxError) {
        lexer = ScriptLexer(source)
        try advance()
    }

    mutating func read() throws(ScriptSyntaxError) -> Script {
        scopes[0].function.takesMore = true
        script.functions.append(scopes[0].function)
        let body = try readBlock()
        guard token == .end else { throw expected("<eof>") }
        script.functions[0] = scopes[0].function
        script.functions[0].body = body
        return script
    }

    // MARK: Tokens

    private mutating func fetch() throws(ScriptSyntaxError) -> (token: ScriptToken, line: Int, shown: String) {
        let token = try lexer.next()
        return (token, lexer.line, lexer.shown)
    }

    mutating func advance() throws(ScriptSyntaxError) {
        if let ahead {
            (token, line, shown) = ahead
            self.ahead = nil
        } else {
            (token, line, shown) = try fetch()
        }
    }

    /// The token behind the present one.
    mutating func peek() throws(ScriptSyntaxError) -> ScriptToken {
        if let ahead { return ahead.token }
        let next = try fetch()
        ahead = next
        return next.token
    }

    /// Takes a word where it is the next one.
    mutating func take(_ word: ScriptWord) throws(ScriptSyntaxError) -> Bool {
        guard token == .word(word) else { return false }
        try advance()
        return true
    }

    mutating func expect(_ word: ScriptWord) throws(ScriptSyntaxError) {
        guard try take(word) else { throw expected(word.rawValue) }
    }

    mutating func readName() throws(ScriptSyntaxError) -> [UInt8] {
        guard case .name(let name) = token else { throw expected("<name>") }
        try advance()
        return name
    }

    func expected(_ what: String) -> ScriptSyntaxError { ScriptSyntaxError(line, "'\(what)' expected near '\(shown)'") }

    mutating func deeper() throws(ScriptSyntaxError) {
        depth += 1
        guard depth <= Self.depthMax else { throw ScriptSyntaxError(line, "chunk has too many syntax levels") }
    }

    mutating func shallower() { depth -= 1 }

    /// The index of a word among the script's.
    mutating func stringIndex(of word: [UInt8]) -> Int {
        if let known = stringIndices[word] { return known }
        stringIndices[word] = script.strings.count
        script.strings.append(word)
        return script.strings.count - 1
    }

    // MARK: Variables

    /// Makes a variable known; returns its slot.
    mutating func declare(_ name: [UInt8]) throws(ScriptSyntaxError) -> Int {
        let top = scopes.count - 1
        guard scopes[top].locals.count < Self.localsMax else {
            throw ScriptSyntaxError(line, "function has more than \(Self.localsMax) local variables")
        }
        scopes[top].locals.append(name)
        scopes[top].function.slotCount = max(scopes[top].function.slotCount, scopes[top].locals.count)
        return scopes[top].locals.count - 1
    }

    /// Where a function that is being read finds a variable; nil where it is none of a function.
    mutating func find(_ name: [UInt8], in level: Int) -> Script.Capture? {
        if let slot = scopes[level].locals.lastIndex(of: name) { return .local(slot) }
        if let index = scopes[level].captured.firstIndex(of: name) { return .captured(index) }
        guard level > 0, let outer = find(name, in: level - 1) else { return nil }
        scopes[level].captured.append(name)
        scopes[level].function.captures.append(outer)
        return .captured(scopes[level].captured.count - 1)
    }

    // MARK: Statements

    /// Reads statements up to the word that ends them; the variables that they make known are forgotten.
    mutating func readBlock() throws(ScriptSyntaxError) -> Range<Int> {
        let count = scopes[scopes.count - 1].locals.count
        let block = try readStatements()
        forget(downTo: count)
        return block
    }

    private mutating func forget(downTo count: Int) {
        let top = scopes.count - 1
        scopes[top].locals.removeLast(scopes[top].locals.count - count)
    }

    private mutating func readStatements() throws(ScriptSyntaxError) -> Range<Int> {
        try deeper()
        defer { shallower() }
        var found: [Script.Statement] = []
        reading: while true {
            switch token {
            case .end, .word(.end), .word(.else), .word(.elseif), .word(.until): break reading
            case .word(.return):
                try advance()
                found.append(try readReturn())
                _ = try take(.semicolon)
                break reading
            case .word(.break):
                guard scopes[scopes.count - 1].loops > 0 else {
                    throw ScriptSyntaxError(line, "no loop to break near '\(shown)'")
                }
                try advance()
                found.append(.leave)
                _ = try take(.semicolon)
                break reading
            default:
                found.append(try readStatement())
                _ = try take(.semicolon)
            }
        }
        let first = script.statements.count
        script.statements += found
        return first..<script.statements.count
    }

    /// Reads what follows `return`.
    private mutating func readReturn() throws(ScriptSyntaxError) -> Script.Statement {
        guard !isAtEnd else { return .giveBack(0..<0) }
        let values = try readList()
        guard values.count == 1 else { return .giveBack(values) }
        let value = script.lists[values.lowerBound]
        switch script.expressions[value] {
        case .call, .method: return .callLast(value)
        default: return .giveBack(values)
        }
    }

    /// Whether nothing can follow `return`.
    private var isAtEnd: Bool {
        switch token {
        case .end, .word(.end), .word(.else), .word(.elseif), .word(.until), .word(.semicolon): true
        default: false
        }
    }

    private mutating func readStatement() throws(ScriptSyntaxError) -> Script.Statement {
        let began = line
        switch token {
        case .word(.if): return try readChoice()
        case .word(.while):
            try advance()
            let condition = try readExpression()
            try expect(.do)
            let body = try readLoop()
            try close(.end, of: .while, began)
            return .whileLoop(condition, body)
        case .word(.do):
            try advance()
            let body = try readBlock()
            try close(.end, of: .do, began)
            return .block(body)
        case .word(.for): return try readFor()
        case .word(.repeat):
            try advance()
            let count = scopes[scopes.count - 1].locals.count
            scopes[scopes.count - 1].loops += 1
            let body = try readStatements()
            scopes[scopes.count - 1].loops -= 1
            try close(.until, of: .repeat, began)
            // The condition knows the variables of the body.
            let condition = try readExpression()
            forget(downTo: count)
            return .repeatLoop(body, until: condition)
        case .word(.function): return try readNamedFunction()
        case .word(.local): return try readLocal()
        default: return try readAssignmentOrCall()
        }
    }

    private mutating func readLoop() throws(ScriptSyntaxError) -> Range<Int> {
        scopes[scopes.count - 1].loops += 1
        defer { scopes[scopes.count - 1].loops -= 1 }
        return try readBlock()
    }

    private mutating func close(_ word: ScriptWord, of opened: ScriptWord, _ began: Int) throws(ScriptSyntaxError) {
        if try take(word) { return }
        guard began != line else { throw expected(word.rawValue) }
        throw ScriptSyntaxError(
            line,
            "'\(word.rawValue)' expected (to close '\(opened.rawValue)' at line \(began)) near '\(shown)'"
        )
    }

    private mutating func readChoice() throws(ScriptSyntaxError) -> Script.Statement {
        let began = line
        var branches: [(condition: Int, body: Range<Int>)] = []
        var otherwise = 0..<0
        repeat {
            try advance()
            let condition = try readExpression()
            try expect(.then)
            branches.append((condition, try readBlock()))
        } while token == .word(.elseif)
        if try take(.else) { otherwise = try readBlock() }
        try close(.end, of: .if, began)
        let first = script.branches.count
        script.branches += branches
        return .choice(first..<script.branches.count, otherwise: otherwise)
    }

    private mutating func readFor() throws(ScriptSyntaxError) -> Script.Statement {
        let began = line
        try advance()
        var names = [try readName()]
        let known = scopes[scopes.count - 1].locals.count
        if try take(.assign) {
            let from = try readExpression()
            try expect(.comma)
            let to = try readExpression()
            let by = try take(.comma) ? try readExpression() : nil
            try expect(.do)
            let slot = try declare(names[0])
            let body = try readLoop()
            forget(downTo: known)
            try close(.end, of: .for, began)
            return .count(slot: slot, from: from, to: to, by: by, body)
        }
        while try take(.comma) { names.append(try readName()) }
        guard try take(.in) else { throw expected("=' or 'in") }
        let values = try readList()
        try expect(.do)
        for name in names { _ = try declare(name) }
        let body = try readLoop()
        forget(downTo: known)
        try close(.end, of: .for, began)
        return .each(slot: known, count: names.count, values, body)
    }

    private mutating func readLocal() throws(ScriptSyntaxError) -> Script.Statement {
        try advance()
        if try take(.function) {
            let name = try readName()
            // The function knows itself.
            let slot = try declare(name)
            return .localFunction(slot: slot, try readFunction(takesSelf: false))
        }
        var names = [try readName()]
        while try take(.comma) { names.append(try readName()) }
        let values = try take(.assign) ? try readList() : 0..<0
        let slot = scopes[scopes.count - 1].locals.count
        for name in names { _ = try declare(name) }
        return .local(slot: slot, count: names.count, values)
    }

    /// `function a.b:c() … end`.
    private mutating func readNamedFunction() throws(ScriptSyntaxError) -> Script.Statement {
        let began = line
        try advance()
        var target = variable(try readName(), began)
        var takesSelf = false
        while !takesSelf, token == .word(.dot) || token == .word(.colon) {
            takesSelf = token == .word(.colon)
            try advance()
            let key = add(.string(stringIndex(of: try readName())), began)
            target = add(.element(target, key: key), began)
        }
        let function = try readFunction(takesSelf: takesSelf)
        return .assign(addList([target]), addList([function]))
    }

    private mutating func readAssignmentOrCall() throws(ScriptSyntaxError) -> Script.Statement {
        var targets = [try readSuffixed()]
        if token != .word(.assign), token != .word(.comma) {
            switch script.expressions[targets[0]] {
            case .call, .method: return .call(targets[0])
            default: throw expected("=")
            }
        }
        while try take(.comma) { targets.append(try readSuffixed()) }
        for target in targets {
            switch script.expressions[target] {
            case .local, .captured, .global, .element: continue
            default: throw ScriptSyntaxError(line, "syntax error near '\(shown)'")
            }
        }
        try expect(.assign)
        let values = try readList()
        return .assign(addList(targets), values)
    }
}
