extension ScriptParser {
    /// How strongly signs hold what stands to their left and right, as in Lua: `..` and `^` group to the right.
    private static let operators: [ScriptWord: (operation: Script.Operator, left: Int, right: Int)] = [
        .less: (.less, 3, 3), .greater: (.greater, 3, 3), .lessOrSame: (.lessOrEqual, 3, 3),
        .greaterOrSame: (.greaterOrEqual, 3, 3), .different: (.unequal, 3, 3), .same: (.equal, 3, 3),
        .dots: (.join, 5, 4), .plus: (.add, 6, 6), .minus: (.subtract, 6, 6), .star: (.multiply, 7, 7),
        .slash: (.divide, 7, 7), .percent: (.modulo, 7, 7), .caret: (.power, 10, 9),
    ]
    private static let unaryStrength = 8

    mutating func add(_ expression: Script.Expression, _ line: Int) -> Int {
        script.expressions.append(expression)
        script.lines.append(Int32(clamping: line))
        return script.expressions.count - 1
    }

    mutating func addList(_ indices: [Int]) -> Range<Int> {
        let first = script.lists.count
        script.lists += indices
        return first..<script.lists.count
    }

    /// Reads expressions with commas between them.
    mutating func readList() throws(ScriptSyntaxError) -> Range<Int> {
        var found = [try readExpression()]
        while try take(.comma) { found.append(try readExpression()) }
        return addList(found)
    }

    /// Reads an expression whose signs hold more strongly than `strength`.
    mutating func readExpression(_ strength: Int = 0) throws(ScriptSyntaxError) -> Int {
        try deeper()
        defer { shallower() }
        var left = try readOperand()
        while case .word(let word) = token {
            let line = line
            if word == .and || word == .or {
                guard (word == .and ? 2 : 1) > strength else { return left }
                try advance()
                let right = try readExpression(word == .and ? 2 : 1)
                left = add(word == .and ? .and(left, right) : .or(left, right), line)
            } else {
                guard let sign = Self.operators[word], sign.left > strength else { return left }
                try advance()
                let right = try readExpression(sign.right)
                left = add(.binary(sign.operation, left, right), line)
            }
        }
        return left
    }

    private mutating func readOperand() throws(ScriptSyntaxError) -> Int {
        let line = line
        switch token {
        case .word(.not):
            try advance()
            return add(.not(try readExpression(Self.unaryStrength)), line)
        case .word(.minus):
            try advance()
            return add(.negate(try readExpression(Self.unaryStrength)), line)
        case .word(.hash):
            try advance()
            return add(.length(try readExpression(Self.unaryStrength)), line)
        case .word(.function):
            try advance()
            return try readFunction(takesSelf: false)
        case .word(.openBrace): return try readTable()
        default: break
        }
        guard let simple = try readSimple() else { return try readSuffixed() }
        return simple
    }

    /// Reads what is one token; nil, and nothing is read, where something else stands here.
    private mutating func readSimple() throws(ScriptSyntaxError) -> Int? {
        let expression: Script.Expression
        switch token {
        case .number(let number): expression = .number(number)
        case .string(let text): expression = .string(stringIndex(of: text))
        case .word(.nil): expression = .null
        case .word(.true): expression = .boolean(true)
        case .word(.false): expression = .boolean(false)
        case .word(.ellipsis):
            guard scopes[scopes.count - 1].function.takesMore else {
                throw ScriptSyntaxError(line, "cannot use '...' outside a vararg function near '...'")
            }
            expression = .extra
        default: return nil
        }
        let line = line
        try advance()
        return add(expression, line)
    }

    /// What a name stands for.
    mutating func variable(_ name: [UInt8], _ line: Int) -> Int {
        switch find(name, in: scopes.count - 1) {
        case .local(let slot): add(.local(slot, name: stringIndex(of: name)), line)
        case .captured(let index): add(.captured(index, name: stringIndex(of: name)), line)
        case nil: add(.global(stringIndex(of: name)), line)
        }
    }

    /// Reads a name or something in parentheses, with the keys and calls behind it.
    mutating func readSuffixed() throws(ScriptSyntaxError) -> Int {
        var line = line
        var found: Int
        if case .name(let name) = token {
            try advance()
            found = variable(name, line)
        } else if try take(.openParenthesis) {
            found = add(.single(try readExpression()), line)
            try expect(.closeParenthesis)
        } else {
            throw ScriptSyntaxError(line, "unexpected symbol near '\(shown)'")
        }
        while true {
            line = self.line
            switch token {
            case .word(.dot):
                try advance()
                let key = add(.string(stringIndex(of: try readName())), line)
                found = add(.element(found, key: key), line)
            case .word(.openBracket):
                try advance()
                let key = try readExpression()
                try expect(.closeBracket)
                found = add(.element(found, key: key), line)
            case .word(.colon):
                try advance()
                let name = stringIndex(of: try readName())
                found = add(.method(found, name: name, try readArguments()), line)
            case .word(.openParenthesis), .word(.openBrace), .string:
                found = add(.call(found, try readArguments()), line)
            default: return found
            }
        }
    }

    private mutating func readArguments() throws(ScriptSyntaxError) -> Range<Int> {
        switch token {
        case .string(let text):
            let line = line
            try advance()
            return addList([add(.string(stringIndex(of: text)), line)])
        case .word(.openBrace): return addList([try readTable()])
        default:
            guard try take(.openParenthesis) else {
                throw ScriptSyntaxError(line, "function arguments expected near '\(shown)'")
            }
            if try take(.closeParenthesis) { return 0..<0 }
            let arguments = try readList()
            try expect(.closeParenthesis)
            return arguments
        }
    }

    private mutating func readTable() throws(ScriptSyntaxError) -> Int {
        try deeper()
        defer { shallower() }
        let line = line
        var list: [Int] = []
        var fields: [(key: Int, value: Int)] = []
        try expect(.openBrace)
        while token != .word(.closeBrace) {
            if case .name(let name) = token, try peek() == .word(.assign) {
                let key = add(.string(stringIndex(of: name)), self.line)
                try advance()
                try advance()
                fields.append((key, try readExpression()))
            } else if try take(.openBracket) {
                let key = try readExpression()
                try expect(.closeBracket)
                try expect(.assign)
                fields.append((key, try readExpression()))
            } else {
                list.append(try readExpression())
            }
            if try !take(.comma), try !take(.semicolon) { break }
        }
        try expect(.closeBrace)
        let first = script.fields.count
        script.fields += fields
        return add(.table(fields: first..<script.fields.count, list: addList(list)), line)
    }

    /// Reads a function from its parameters on.
    mutating func readFunction(takesSelf: Bool) throws(ScriptSyntaxError) -> Int {
        let began = line
        scopes.append(Scope())
        let top = scopes.count - 1
        if takesSelf { _ = try declare(Array("self".utf8)) }
        try expect(.openParenthesis)
        while token != .word(.closeParenthesis) {
            if try take(.ellipsis) {
                scopes[top].function.takesMore = true
                break
            }
            _ = try declare(try readName())
            guard try take(.comma) else { break }
            if token == .word(.closeParenthesis) { throw expected("<name>") }
        }
        try expect(.closeParenthesis)
        scopes[top].function.parameterCount = scopes[top].locals.count
        let body = try readBlock()
        guard try take(.end) else {
            throw ScriptSyntaxError(line, "'end' expected (to close 'function' at line \(began)) near '\(shown)'")
        }
        var function = scopes.removeLast().function
        function.body = body
        script.functions.append(function)
        return add(.function(script.functions.count - 1), began)
    }
}
