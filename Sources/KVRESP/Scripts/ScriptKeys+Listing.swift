import KVBase
import KVService
import NIOCore

extension ScriptKeys {
    /// Answers KEYS or SCAN inside a script.
    ///
    /// No cursor could outlive the script, so SCAN returns all its keys in one page, which Redis allows.
    mutating func list(_ arguments: Arguments, in database: Database, to output: inout ByteBuffer) throws {
        let isScan = arguments.matches(0, "SCAN")
        guard !isScan || scanCursor(arguments[1]) != nil else { throw RESPError.line("ERR invalid cursor") }
        let options = isScan ? try ScanOptions(arguments) : nil
        let pattern = isScan ? options?.pattern : try GlobPattern(argument: Array(arguments[1]))
        var names: [[UInt8]] = []
        for range in database.ranges(ofNames: pattern?.prefix ?? []) {
            try visitKeys(in: range) { key, type in
                let name = Array(key.dropFirst(database.prefix.count))
                if options?.types.contains(type) != false, pattern?.matches(name) != false { names.append(name) }
            }
        }
        if isScan {
            output.writeArrayHead(2)
            output.writeBulk("0")
        }
        output.writeArrayHead(names.count)
        for name in names { name.withUnsafeBytes { output.writeBulk($0) } }
    }
}
