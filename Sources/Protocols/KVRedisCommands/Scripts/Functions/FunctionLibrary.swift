import KVScript

struct LibraryFunction: Equatable, Sendable {
    let name: String
    /// The function's description, or an empty array if it has none.
    let description: [UInt8]
    let flags: ScriptFlags
}

/// A library loaded with FUNCTION LOAD, consisting of its source code and the functions that it registers.
struct FunctionLibrary: Equatable, Sendable {
    let name: String
    let script: CachedScript
    let functions: [LibraryFunction]

    static func == (a: Self, b: Self) -> Bool { a.script.digest == b.script.digest }
}

extension FunctionLibrary {
    /// Runs the source to find its functions.
    init(_ source: [UInt8], _ engine: ScriptEngine) throws(RESPError) {
        guard let header = try ScriptHeader(source) else {
            throw .own("ERR Missing library metadata: begin the source with a line like #!lua name=mylib")
        }
        name = try header.libraryName()
        try requireName(Array(name.utf8))
        script = try CachedScript(source, isLibrary: true)
        let (job, registration) = (ScriptJob(script.code, .register), Registration())
        switch engine.run(job, registration) {
        case .returned, .interrupted: functions = registration.functions
        case .malformed(let reason): throw .own("ERR Error compiling function: \(reason)")
        case .failed(let error, _): throw .own("ERR Error registering functions: \(error)")
        case .exceeded(let resource, _):
            throw .line(
                "ERR FUNCTION LOAD timeout: the library exceeded the limit of \(resource.limit(in: job.limits));"
                    + " move its work into its functions"
            )
        }
        guard !functions.isEmpty else { throw .own("ERR No functions registered") }
    }
}

private func requireName(_ name: [UInt8]) throws(RESPError) {
    let isValid = name.allSatisfy { byte in
        byte == UInt8(ascii: "_") || (0x30...0x39).contains(byte) || (0x61...0x7a).contains(byte | 0x20)
    }
    guard isValid, !name.isEmpty else {
        throw .own(
            "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
        )
    }
}

/// Collects the calls of `redis.register_function`.
private final class Registration: ScriptDelegate {
    private(set) var functions: [LibraryFunction] = []
    private var names: Set<String> = []

    func answer(_ request: ScriptRequest, _ reply: ScriptReplyArena) -> Int? {
        var line = "+OK\r\n"
        do throws(RESPError) {
            if request.kind == .register { try register(request.words) }
        } catch {
            line = "-\(error.text)\r\n"
        }
        line.withUTF8 { reply.set(UnsafeRawBufferPointer($0)) }
        // Charge one step for each byte, so that the step limit also bounds the size of names and descriptions.
        return 100 + request.byteCount
    }

    private func register(_ words: [[UInt8]]) throws(RESPError) {
        try requireName(words[0])
        var flags = ScriptFlags()
        for word in words.dropFirst(2) {
            guard let flag = ScriptFlags(name: String(decoding: word, as: UTF8.self).lowercased()) else {
                throw .own("ERR unknown flag given")
            }
            flags.insert(flag)
        }
        let name = String(decoding: words[0], as: UTF8.self)
        guard names.insert(name.lowercased()).inserted else {
            throw .own("ERR Function already exists in the library")
        }
        functions.append(LibraryFunction(name: name, description: words[1], flags: flags))
    }
}
