import ArgumentParser
import Glibc
package import KVInspection

/// The output options that `sstdump` and `walreplay` share.
package struct OutputOptions: ParsableArguments {
    @Option(name: [.short, .customLong("output")], help: "Print a table, or JSON with one object per line.")
    var output = Output.Format.table

    @Option(help: "Read and print keys as utf8 (with \\xNN for other bytes), hex or base64.")
    var keyFormat = KeyFormat.utf8

    package init() {}

    /// Creates a writer for standard output; `format` overrides the `--output` option.
    package func makeOutput(as format: Output.Format? = nil, showsRawKeys: Bool = false) -> Output {
        Output(format ?? output, keyFormat: keyFormat, showsRawKeys: showsRawKeys) { writeOut($0) }
    }
}

package func printError(_ line: String) { writeOut(Array((line + "\n").utf8), to: STDERR_FILENO) }

/// Writes all bytes, or exits without a message if the reader has gone away.
package func writeOut(_ bytes: [UInt8], to descriptor: Int32 = STDOUT_FILENO) {
    var rest = bytes[...]
    while !rest.isEmpty {
        let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
        if count < 0 && errno == EINTR { continue }
        guard count > 0 else { Glibc.exit(ToolExit.inputOutput.rawValue) }
        rest = rest.dropFirst(count)
    }
}
