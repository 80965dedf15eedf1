import Foundation

/// What a test asks of the control address of `--faults manual`.
enum ControlRequest: Equatable, Sendable {
    enum Target: Equatable, Sendable {
        /// By its position.
        case node(Int)
        case all
        case server
        case leader(kind: String, id: String)
    }

    case nextCommand(ChosenFault)
    case kill(Target)
    case pause(Target)
    case heal

    /// The parameters may be in the query, or in the body as a form.
    init(_ message: HTTPMessage, nodes: Int, hasServer: Bool) throws(ControlError) {
        guard message.method == "POST" else { throw ControlError("use POST, not \(message.method)") }
        let query = message.target.dropFirst(message.path.count + 1)
        let parameters = try Parameters("\(query)&\(String(decoding: message.body, as: UTF8.self))")
        switch message.path {
        case "/next-command": self = .nextCommand(try Self.choice(parameters))
        case "/kill": self = .kill(try Self.target(parameters, nodes: nodes))
        case "/pause": self = .pause(try Self.target(parameters, nodes: nodes))
        case "/heal":
            try parameters.allow([])
            self = .heal
        default: throw ControlError("the paths are /next-command, /kill, /pause and /heal")
        }
        guard hasServer || !needsServer else { throw ControlError("the run has no server; start yours with --serve") }
    }

    private var needsServer: Bool {
        if case .nextCommand(let choice) = self { return choice.kill == .server }
        return self == .kill(.server) || self == .pause(.server)
    }

    private static func choice(_ parameters: Parameters) throws(ControlError) -> ChosenFault {
        try parameters.allow(["fault", "command", "id", "retries", "kill"])
        return try ChosenFault(
            fault: parameters.choice("fault"), command: parameters.text("command"), id: parameters.text("id"),
            retries: parameters.flag("retries"),
            kill: parameters.values["kill"] == nil ? nil : parameters.choice("kill") as ChosenFault.Victim)
    }

    private static func target(_ parameters: Parameters, nodes: Int) throws(ControlError) -> Target {
        try parameters.allow(["node", "all", "server", "leader-of"])
        var targets: [Target] = []
        if try parameters.flag("all") { targets.append(.all) }
        if try parameters.flag("server") { targets.append(.server) }
        if let text = try parameters.text("node") {
            guard let number = Int(text), (1...nodes).contains(number) else {
                throw ControlError("node must be a number from 1 to \(nodes)")
            }
            targets.append(.node(number - 1))
        }
        if let text = try parameters.text("leader-of") {
            let parts = text.split(separator: "/", maxSplits: 1).map(String.init)
            guard parts.count == 2 else { throw ControlError("leader-of must be KIND/ID, as in counter/alice") }
            targets.append(.leader(kind: parts[0], id: parts[1]))
        }
        guard targets.count == 1 else {
            throw ControlError("give one of node=NUMBER, all, server and leader-of=KIND/ID")
        }
        return targets[0]
    }
}

/// Why a request to the control address has not been carried out.
struct ControlError: Error, Sendable {
    let text: String

    init(_ text: String) { self.text = text }
}

private struct Parameters {
    private(set) var values: [String: String] = [:]

    init(_ form: String) throws(ControlError) {
        for pair in form.replacing("+", with: " ").split(separator: "&") {
            let name = String(pair.prefix { $0 != "=" })
            guard let value = pair.dropFirst(name.count + 1).removingPercentEncoding else {
                throw ControlError("\(name) is not percent-encoded UTF-8; write % as %25")
            }
            guard values.updateValue(value, forKey: name) == nil else { throw ControlError("\(name) is given twice") }
        }
    }

    func allow(_ names: [String]) throws(ControlError) {
        guard let unknown = values.keys.filter({ !names.contains($0) }).min() else { return }
        let known = names.isEmpty ? "none" : names.joined(separator: ", ")
        throw ControlError("there is no parameter “\(unknown.prefix(50))”; this path has \(known)")
    }

    /// An empty value usually comes from a variable that is not set, and must not match everything.
    func text(_ name: String) throws(ControlError) -> String? {
        guard values[name] != "" else { throw ControlError("\(name) is empty") }
        return values[name]
    }

    func flag(_ name: String) throws(ControlError) -> Bool {
        guard let value = values[name] else { return false }
        guard let flag = value.isEmpty ? true : Bool(value) else { throw ControlError("\(name) must be true or false") }
        return flag
    }

    func choice<Choice: RawRepresentable<String> & CaseIterable>(_ name: String) throws(ControlError) -> Choice {
        guard let choice = values[name].flatMap(Choice.init) else {
            throw ControlError("\(name) must be one of \(Choice.allCases.map(\.rawValue).joined(separator: ", "))")
        }
        return choice
    }
}
