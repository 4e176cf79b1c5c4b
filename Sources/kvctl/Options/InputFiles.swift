import ArgumentParser
import FoundationEssentials
import KVClient
import SystemPackage

/// Reads a UTF-8 or UTF-16 text file, with or without a byte-order mark; `-` is standard input.
func readText(_ file: String) throws -> String {
    guard let text = InputEncoding.text(try readInput(file)) else {
        throw CtlFailure(.error, "file", "\(file) is not UTF-8 text: save it as UTF-8")
    }
    return text
}

/// Like `readText`, but reports a failure as a usage error.
func givenText(_ file: String) throws -> String {
    do {
        return try readText(file)
    } catch let failure as CtlFailure {
        throw ValidationError(failure.message)
    }
}

/// Reads a whole file; `-` is standard input.
func readInput(_ file: String) throws -> [UInt8] {
    do {
        if file == "-" { return try FileDescriptor.standardInput.readAll() }
        return Array(try Data(contentsOf: URL(fileURLWithPath: file)))
    } catch {
        throw CtlFailure(.error, "file", "\(file) cannot be read")
    }
}
