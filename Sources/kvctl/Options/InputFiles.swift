import ArgumentParser
import KVClient
import KVText
import KVTransfer
import SystemPackage

/// Reads a text file in UTF-8, or in UTF-16 with a byte-order mark; `-` is standard input.
func readText(_ file: String) throws -> String {
    let bytes = try readInput(file)
    do { return try TextDecoder.text(of: bytes) } catch { throw CtlFailure.file("\(file): \(error)") }
}

/// Like `readText`, but reports a failure as a usage error.
func givenText(_ file: String) throws -> String {
    do {
        return try readText(file)
    } catch let failure as CtlFailure {
        throw ValidationError(failure.message)
    }
}

/// Reads a whole file or pipe; `-` is standard input.
func readInput(_ file: String) throws -> [UInt8] {
    do {
        if file == "-" { return try FileDescriptor.standardInput.readAll() }
        let descriptor = try FileDescriptor.open(FilePath(file), .readOnly)
        return try descriptor.closeAfter { try descriptor.readAll() }
    } catch {
        throw CtlFailure.file("\(file) cannot be read: \(error)")
    }
}

/// Names a common reason why a hand-written text is not JSON; nil if none applies.
func jsonMistake(in text: String) -> String? {
    guard !text.allSatisfy(\.isWhitespace) else { return "the file is empty; expected a JSON object" }
    for (index, line) in text.utf8.split(separator: 0x0a, omittingEmptySubsequences: false).enumerated() {
        let start = line.drop { $0 <= 0x20 }
        if start.starts(with: "```".utf8) { return "line \(index + 1) is a Markdown code fence; remove it" }
        if ["//", "/*", "#"].contains(where: { start.starts(with: $0.utf8) }) {
            return "line \(index + 1) is a comment, which JSON does not allow; remove it"
        }
    }
    return nil
}
