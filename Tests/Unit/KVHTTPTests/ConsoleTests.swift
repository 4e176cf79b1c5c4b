import Foundation
import HTTPTypes
import KVAccess
import KVBase
import KVRequests
import KVService
import KVTestSupport
import NIOCore
import Synchronization
import Testing

@testable import KVAdminHTTP
@testable import KVHTTP

/// Records each `CommandSeries`, and returns one canned reply of each type.
private final class RecordingRunner: CommandRunner {
    let series = Mutex<[CommandSeries]>([])

    func run(_ given: CommandSeries, completion: @escaping @Sendable (Result<CommandResults, ServiceError>) -> Void) {
        series.withLock { $0.append(given) }
        let replies: [CommandReply] = [
            .status("OK"), .error("ERR no"), .array([.null, .boolean(true), .bytes([0xff])]),
            .map([.bytes([0x61]), .number("1.5")]),
        ]
        completion(.success(CommandResults(replies: replies, watched: given.watched)))
    }
}

@Suite struct ConsoleTests {
    private static let page: HTTPFields = [.userAgent: browserAgent, .accept: "text/html,*/*;q=0.8"]

    @Test func `a browser gets the page with its policy, and other programs get the error`() async throws {
        try await HTTPHarness.run { http async throws in
            let answer = try await http.send(.get, "/", Self.page)
            #expect(answer.status == 200 && answer.body.hasPrefix("<!doctype html>"))
            let policy = try #require(answer.headers[.contentSecurityPolicy])
            #expect(policy.hasPrefix("default-src 'none';") && policy.contains("frame-ancestors 'none'"))
            #expect(!policy.contains("unsafe"))
            #expect(try await http.send(.get, "/", [.accept: "text/html", .userAgent: "Java/21"]).status == 404)
            #expect(try await http.send(.get, "/").body.contains("for the console, open / in a browser"))
            for path in ["/console/", "/console/index.html", "/console/../main.js", "/console/none.js"] {
                #expect(try await http.send(.get, path, Self.page).status == 404, "\(path)")
            }
        }
    }

    @Test func `every file of the page is embedded as it is`() throws {
        let folder = Project.file("Sources/C/CConsole/Page")
        let names = try FileManager.default.contentsOfDirectory(atPath: folder.path)
        #expect(names.sorted() == ConsoleFiles.all.keys.sorted(), "list every file in Sources/C/CConsole/console.c")
        for name in names {
            let stored = try Data(contentsOf: folder.appending(path: name))
            let isSame = ConsoleFiles.all[name]?.readableBytesView.elementsEqual(stored) == true
            #expect(isSame, "\(name)")
        }
    }

    @Test func `the setting turns the page and the commands off`() async throws {
        var settings = HTTPSettings()
        settings.servesConsole = false
        try await HTTPHarness.run(settings: settings, commands: RecordingRunner()) { http async throws in
            #expect(try await http.send(.get, "/", Self.page).status == 404)
            #expect(try await http.send(.post, "/v1/commands", body: #"{"commands":[["PING"]]}"#).status == 404)
        }
    }

    @Test func `words, watched keys and replies are translated`() async throws {
        let runner = RecordingRunner()
        try await HTTPHarness.run(commands: runner) { http async throws in
            let watch = #""watch":[{"key":"k","version":"7"}]"#
            let body = #"{"database":3,\#(watch),"commands":[["multi"],["DEL",{"base64":"/w=="}],["exec"]]}"#
            let replies =
                #"{"status":"OK"},{"error":"ERR no"},[null,true,{"base64":"/w=="}],{"map":["a",{"number":"1.5"}]}"#
            #expect(
                try await http.send(.post, "/v1/commands", body: body).body == #"{"replies":[\#(replies)],\#(watch)}"#
                    + "\n"
            )
        }
        let series = try #require(runner.series.withLock { $0.first })
        #expect(series.database.number == 3 && series.commands[1] == [Array("DEL".utf8), [0xff]])
    }

    @Test(arguments: [
        #"{"commands":[]}"#, #"{"commands":[[]]}"#, #"{"commands":["PING"]}"#, #"{"commands":[["GET",1]]}"#,
        #"{"commands":[["GET",{"base64":"!"}]]}"#, #"{"commands":[["PING"]],"database":16}"#,
        #"{"commands":[["DEL","k"]],"watch":[{"key":"k","version":"7"}]}"#,
        #"{"commands":[["MULTI"],["EXEC"],["DEL","k"],["EXEC"]],"watch":[{"key":"k","version":"7"}]}"#,
        #"{"commands":[\#(Array(repeating: #"["PING"]"#, count: 1_001).joined(separator: ","))]}"#,
    ])
    func `a malformed series is refused before anything runs`(body: String) async throws {
        let runner = RecordingRunner()
        try await HTTPHarness.run(commands: runner) { http async throws in
            #expect(try await http.send(.post, "/v1/commands", body: body).status == 400)
        }
        #expect(runner.series.withLock { $0.isEmpty })
    }

    @Test func `a secured node serves the page to anybody, and runs commands as the user who logged in`() async throws {
        let (control, runner) = (AccessControl(isDemanded: true), RecordingRunner())
        var state = AccessState()
        _ = state.apply(.bootstrap("root", hash: "rootroot", isRecovery: false))
        control.update(state)
        let authenticator = Authenticator(control, hasher: PlainHasher(), key: [1], now: { 0 }, pool: { $0() })
        try await HTTPHarness.run(authenticator: authenticator, commands: runner) { http async throws in
            #expect(try await http.send(.get, "/", Self.page).status == 200)
            #expect(try await http.send(.get, "/console/main.js").status == 200)
            let refused = try await http.send(.get, "/v1/overview", [.userAgent: browserAgent, .kvConsole: "1"])
            #expect(refused.status == 401 && refused.headers[.wwwAuthenticate] == #"Bearer realm="kv""#)
            let body = #"{"commands":[["PING"]]}"#
            #expect(try await http.send(.post, "/v1/commands", body: body).status == 401)
            let login: HTTPFields = [.authorization: "Basic " + Base64.encode(Array("root:rootroot".utf8))]
            #expect(try await http.send(.post, "/v1/commands", login, body: body).status == 200)
        }
        #expect(runner.series.withLock { $0.map(\.user?.name) } == ["root"])
    }
}
