/// A value of a script, as Lua 5.1 has them: numbers are doubles, strings are bytes.
package enum ScriptValue: Hashable, Sendable {
    /// Lua's `nil`.
    case null
    /// `true` or `false`.
    case boolean(Bool)
    /// A number.
    case number(Double)
    /// Any bytes.
    case string([UInt8])
    /// A table; equal only to itself.
    case table(ScriptTable)
    /// A function; equal only to itself.
    case function(ScriptFunction)

    /// The bytes of a text.
    package static func text(_ text: String) -> ScriptValue { .string(Array(text.utf8)) }

    /// Whether it is `nil`.
    package var isNull: Bool { if case .null = self { true } else { false } }

    /// Whether a condition holds that has this value.
    package var isTrue: Bool {
        switch self {
        case .null, .boolean(false): false
        default: true
        }
    }

    /// What `type` calls it.
    package var typeName: String {
        switch self {
        case .null: "nil"
        case .boolean: "boolean"
        case .number: "number"
        case .string: "string"
        case .table: "table"
        case .function: "function"
        }
    }

    /// The bytes of a string, or of a number as it is written.
    package var bytes: [UInt8]? {
        switch self {
        case .string(let bytes): bytes
        case .number(let number): Array(NumberText.write(number).utf8)
        default: nil
        }
    }

    /// A number, or what a string says that is one.
    package var number: Double? {
        switch self {
        case .number(let number): number
        case .string(let bytes): NumberText.read(bytes)
        default: nil
        }
    }
}

/// A variable: functions that know it share it.
///
/// SENDABLE: it belongs to one run, which one thread at a time works on.
final class Cell: @unchecked Sendable {
    var value: ScriptValue

    init(_ value: ScriptValue) { self.value = value }
}

/// A function: of the script, with the variables that it knows, or of the host.
///
/// SENDABLE: it belongs to one run, which one thread at a time works on.
package final class ScriptFunction: Hashable, @unchecked Sendable {
    /// A function of the host: answers the values that it gives back.
    package typealias Body = @Sendable (ScriptRun, ScriptArguments) throws(ScriptError) -> [ScriptValue]

    enum Kind {
        case closure(Int, [Cell])
        case host(Body)
    }

    let name: String
    private(set) var kind: Kind
    /// Which text of its run a function of the script is of: see `ScriptRun.number`.
    let chunk: Int

    init(_ name: String, _ kind: Kind, chunk: Int = 0) {
        self.name = name
        self.kind = kind
        self.chunk = chunk
    }

    /// A function of the host under the name that errors call it by.
    package convenience init(_ name: String, _ body: @escaping Body) { self.init(name, .host(body)) }

    /// Forgets the variables, so that functions and variables that know each other go.
    func forget() { if case .closure(let index, _) = kind { kind = .closure(index, []) } }

    /// Whether they are the same one.
    package static func == (one: ScriptFunction, other: ScriptFunction) -> Bool { one === other }

    /// Hashes which one it is.
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

/// Why a script ended before its end, or what `pcall` gives back.
package struct ScriptError: Error {
    /// What `error` was called with; a text where the run itself found fault.
    package var value: ScriptValue
    /// The line, counted from 1.
    package var line: Int
    /// Whether `pcall` lets it pass: a limit was reached, or the host wants the run to end.
    package var isFinal = false

    /// An error with these parts.
    package init(_ value: ScriptValue, line: Int, isFinal: Bool = false) {
        self.value = value
        self.line = line
        self.isFinal = isFinal
    }
}
