/// A script that was read: Lua 5.1 as scripts of Redis use it, without metatables and coroutines.
///
/// Expressions, statements and functions stand in arrays and name each other by index, so that no script, however it nests, takes
/// stack to be thrown away. It may be run by several threads at once, each with a `ScriptRun` of its own.
package struct Script: Sendable {
    /// The operations on two values.
    enum Operator {
        case add
        case subtract
        case multiply
        case divide
        case modulo
        case power
        case join
        case equal
        case unequal
        case less
        case lessOrEqual
        case greater
        case greaterOrEqual
    }

    /// Numbers are indices: of expressions, of words in `strings`, of variables in a function's frame.
    enum Expression {
        case null
        case boolean(Bool)
        case number(Double)
        case string(Int)
        case local(Int, name: Int)
        /// A variable of a function around.
        case captured(Int, name: Int)
        case global(Int)
        /// `...`
        case extra
        case function(Int)
        case table(fields: Range<Int>, list: Range<Int>)
        case element(Int, key: Int)
        case call(Int, Range<Int>)
        case method(Int, name: Int, Range<Int>)
        case negate(Int)
        case not(Int)
        case length(Int)
        case binary(Operator, Int, Int)
        case and(Int, Int)
        case or(Int, Int)
        /// In parentheses: one value, however many there are.
        case single(Int)
    }

    /// Ranges are blocks of `statements`, or lists of expressions in `lists`.
    enum Statement {
        case local(slot: Int, count: Int, Range<Int>)
        case localFunction(slot: Int, Int)
        case assign(Range<Int>, Range<Int>)
        case call(Int)
        case block(Range<Int>)
        case whileLoop(Int, Range<Int>)
        case repeatLoop(Range<Int>, until: Int)
        case choice(Range<Int>, otherwise: Range<Int>)
        case count(slot: Int, from: Int, to: Int, by: Int?, Range<Int>)
        case each(slot: Int, count: Int, Range<Int>, Range<Int>)
        case giveBack(Range<Int>)
        /// Gives back what a call gives back, which takes the place of this one: `return f(x)`.
        case callLast(Int)
        case leave
    }

    /// Where a function finds a variable of one around it when it is made.
    enum Capture: Equatable {
        case local(Int)
        case captured(Int)
    }

    struct Function {
        var parameterCount = 0
        var takesMore = false
        var slotCount = 0
        var captures: [Capture] = []
        var body = 0..<0
    }

    /// What errors call it.
    private(set) var name = "user_script"
    var strings: [[UInt8]] = []
    var expressions: [Expression] = []
    /// The line of each expression.
    var lines: [Int32] = []
    var lists: [Int] = []
    /// Keys and values of tables that are written out.
    var fields: [(key: Int, value: Int)] = []
    var branches: [(condition: Int, body: Range<Int>)] = []
    var statements: [Statement] = []
    var functions: [Function] = []

    /// Whether it is to change nothing: for the host, which knows what changes something.
    package var isReadOnly = false
    /// Whether it is not to run where its keys' slots may be on several nodes: for the host.
    package var refusesCluster = false

    init() {}

    /// Reads a script.
    /// - Throws: where it is none, as Lua says it.
    package init(_ source: [UInt8]) throws(ScriptSyntaxError) {
        var parser = try ScriptParser(source)
        self = try parser.read()
    }

    /// Reads a text that a script made; errors call it by this name.
    init(_ source: [UInt8], name: String) throws(ScriptSyntaxError) {
        do throws(ScriptSyntaxError) {
            try self.init(source)
            self.name = name
        } catch {
            throw ScriptSyntaxError(error, in: name)
        }
    }

    /// What errors call a text, as Lua 5.1 does: by its first line, or by the name behind `=` or `@`.
    static func name(of text: [UInt8]) -> String {
        let lineMax = 63
        if let mark = text.first, mark == UInt8(ascii: "=") || mark == UInt8(ascii: "@") {
            return String(decoding: text.dropFirst().prefix(lineMax), as: UTF8.self)
        }
        let line = text.prefix { $0 != 0x0a && $0 != 0x0d }.prefix(lineMax)
        return "[string \"\(String(decoding: line, as: UTF8.self))\(line.count < text.count ? "..." : "")\"]"
    }
}

/// Why a text is no script.
package struct ScriptSyntaxError: Error, Equatable {
    /// With the line, as Lua says it.
    package var message: String { "\(script):\(line): \(what)" }
    private let script: String
    private let line: Int
    private let what: String

    init(_ line: Int, _ what: String) { (script, self.line, self.what) = ("user_script", line, what) }

    /// The same error of a text with another name.
    init(_ error: Self, in script: String) { (self.script, line, what) = (script, error.line, error.what) }
}
