import Foundation
import KVTestSupport

struct RoutesPage {
    private struct Document: Decodable {
        struct Tag: Decodable {
            let name: String
        }

        struct Components: Decodable {
            let parameters: [String: Parameter]
        }

        let tags: [Tag]
        let paths: [String: Path]
        let components: Components
    }

    private struct Path: Decodable {
        let parameters: [Parameter]?
        let get, head, put, post, patch, delete: Operation?

        var operations: [(method: String, operation: Operation)] {
            [("GET", get), ("HEAD", head), ("PUT", put), ("POST", post), ("PATCH", patch), ("DELETE", delete)]
                .compactMap { method, operation in operation.map { (method, $0) } }
        }
    }

    private struct Operation: Decodable {
        struct Response: Decodable {
            let description: String?
        }

        let tags: [String]
        let summary: String
        let description: String?
        let parameters: [Parameter]?
        let responses: [String: Response]
    }

    /// A parameter, or a reference to one of the shared parameters.
    private struct Parameter: Decodable {
        enum CodingKeys: String, CodingKey {
            case name, description, required
            case place = "in"
            case reference = "$ref"
        }

        let reference, name, place, description: String?
        let required: Bool?
    }

    private let document: Document

    init() throws {
        let json = try Project.text(of: "Sources/C/COpenAPI/openapi.json")
        document = try JSONDecoder().decode(Document.self, from: Data(json.utf8))
    }

    var text: String {
        var page = Markdown(title: "HTTP routes", source: "openapi.json")
        page.add(
            """
            Every node serves these routes. [HTTP API](../use/http.md) has examples, and explains the
            [errors](../use/http.md#errors). `GET /openapi.json` adds the schemas of all bodies and parameters.
            """
        )
        for tag in document.tags.map(\.name) {
            page.add("## \(tag.capitalized)")
            for (name, path) in document.paths.sorted(by: { $0.key < $1.key }) {
                for (method, operation) in path.operations where operation.tags.contains(tag) {
                    page.add("### \(method) \(name)")
                    describe(operation, sharing: path.parameters ?? [], on: &page)
                }
            }
        }
        return page.text
    }

    private func describe(_ operation: Operation, sharing shared: [Parameter], on page: inout Markdown) {
        page.add(Markdown.prose(Markdown.sentences(operation.summary, operation.description)))
        page.addTable(["parameter", "in", "meaning"], (shared + (operation.parameters ?? [])).compactMap(row))
        let statuses = operation.responses.sorted { $0.key < $1.key }.map { status, response in
            status + (response.description.map { " (\(Markdown.prose($0)))" } ?? "")
        }
        page.add("Responses: \(statuses.joined(separator: ", ")).")
    }

    /// Returns nil for a part of the path that has no description, because the heading already shows it.
    private func row(_ listed: Parameter) -> [String]? {
        let sharedName = listed.reference?.split(separator: "/").last.map(String.init)
        let parameter = sharedName.flatMap { document.components.parameters[$0] } ?? listed
        if parameter.place == "path", parameter.description == nil { return nil }
        let meaning = Markdown.sentences(parameter.required == true ? "Required" : nil, parameter.description)
        return [Markdown.code(parameter.name ?? ""), parameter.place ?? "", Markdown.prose(meaning)]
    }
}
