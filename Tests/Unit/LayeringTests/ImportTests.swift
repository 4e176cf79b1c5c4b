import Testing

@Suite struct `imports` {
    /// The toolchain modules that give access to files, threads and clocks.
    ///
    /// The full `Foundation` is not allowed, because its locale data would add 34 MB to the programs.
    private static let system: Set<String> = ["Glibc", "Dispatch", "FoundationEssentials"]

    @Test func `every module imports only what the manifest declares`() throws {
        var problems: [String] = []
        for module in try Manifest.shared.get().modules {
            let allowed = module.ours.union(module.foreign).union(Self.system).union(["Synchronization"])
            problems += try imported(by: module).subtracting(allowed).map { "\(module.name) imports \($0)" }
        }
        #expect(problems == [])
    }

    @Test func `every module imports all of our modules that the manifest declares`() throws {
        let unused = try Manifest.shared.get().modules.flatMap { module in
            try module.ours.subtracting(imported(by: module)).map { "\(module.name) does not import \($0)" }
        }
        #expect(unused == [])
    }

    @Test func `no folder imports from a later one`() throws {
        let layers = ["C", "Base", "Storage", "Data", "Cluster", "Control", "Protocols", "Client", "Tools"]
        let programs = ["kvnode", "kvctl", "sstdump", "walreplay", "kvbench"]
        let modules = try Manifest.shared.get().modules
        var ranks: [String: Int] = [:]
        for module in modules {
            let folder = String(module.path.split(separator: "/")[1])
            let rank = try #require((layers + programs).firstIndex(of: folder), "\(module.path)")
            ranks[module.name] = rank
        }
        let upward = modules.flatMap { module in
            module.ours.filter { ranks[$0, default: .max] > ranks[module.name, default: 0] }
                .map { "\(module.name) imports \($0)" }
        }
        #expect(upward == [])
    }

    /// The simulator can fake files, threads and clocks only if all access goes through `KVEnvironment`.
    @Test func `a node and the modules below it do not reach the system`() throws {
        let modules = try Manifest.shared.get().modules
        var (core, open): (Set<String>, [String]) = ([], ["KVNode"])
        while let name = open.popLast() {
            guard core.insert(name).inserted else { continue }
            let module = try #require(modules.first { $0.name == name })
            let outside = try imported(by: module).filter { Self.system.contains($0) || $0.hasPrefix("NIO") }
            // `BlockingGate` needs a condition variable, which Swift lacks.
            #expect(outside == (name == "KVStorage" ? ["Glibc"] : []), "\(name)")
            open += module.ours
        }
        #expect(core.isSuperset(of: ["KVRaft", "KVStorage"]))
    }

    @Test func `the Redis commands name no channel or socket`() throws {
        let module = try #require(Manifest.shared.get().modules.first { $0.name == "KVRedisCommands" })
        #expect(try imported(by: module).filter { $0.hasPrefix("NIO") || $0 == "KVRESP" } == ["NIOCore"])
        let files = try SourceTree.swiftFiles(in: module.path)
        let code = files.flatMap(\.lines).filter { !$0.drop(while: \.isWhitespace).hasPrefix("//") }
        let words = Set(code.flatMap { $0.split { !$0.isLetter } })
        #expect(words.filter { $0.hasPrefix("Channel") || $0.hasPrefix("Socket") } == [])
    }

    private func imported(by module: Manifest.Target) throws -> Set<String> {
        let files = try SourceTree.swiftFiles(in: module.path).filter { !$0.isGenerated }
        return Set(files.flatMap { $0.lines.compactMap(ImportScanner.module) })
    }

    @Test func `only the client re-exports a module`() throws {
        let files = try SourceTree.swiftFiles(in: "Sources")
        let exporting = files.filter { $0.lines.contains { $0.contains("@_exported") } }
        #expect(exporting.map(\.path) == ["Sources/Client/KVClient/Admin/AdminModel.swift"])
    }

    @Test(arguments: [
        ("import Foundation", "Foundation"), ("package import KVBase", "KVBase"), ("@testable import KVLog", "KVLog"),
        ("internal import struct Logging.Logger", "Logging"), ("import CLibZstd // why", "CLibZstd"),
        ("@preconcurrency public import NIOCore", "NIOCore"),
    ]) func `an import line is understood`(_ line: String, _ module: String) {
        #expect(ImportScanner.module(in: line[...]) == module)
    }

    @Test(arguments: ["// import Foundation", "let important = 1", "", "importFile()"])
    func `other lines are no imports`(_ line: String) {
        #expect(ImportScanner.module(in: line[...]) == nil)
    }
}
