import Foundation
import HoldfastJSON
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import Yams

/// A configuration file in YAML or JSON: a flat mapping of settings.
///
/// Read once, as it may be a pipe (`--config <(…)`, `/dev/stdin`). The file's extension decides the format; without
/// one, text that starts an object is JSON.
struct ConfigurationFile {
    var path: String

    /// A limit, as a device may never end.
    private static let bytesMax = 1 << 20

    /// By key, each of its setting's type.
    /// - Throws: for a file that cannot be read, is invalid, or has unknown keys.
    func values() throws(CommandFailure) -> [String: any Sendable] {
        let bytes = try read()
        guard String(validating: bytes, as: UTF8.self) != nil else { throw unusable("it has bytes that are not UTF-8") }
        return try checked(isYAML(bytes) ? try yaml(bytes) : try json(bytes))
    }

    private func read() throws(CommandFailure) -> [UInt8] {
        do throws(WholeFile.ReadError) { return try WholeFile.read(path, bytesMax: Self.bytesMax) } catch {
            switch error {
            case .unreadable(let number):
                throw .usage("the configuration file \(path) cannot be read: \(errorText(number))")
            case .tooLong: throw unusable("it has more than \(Self.bytesMax) bytes")
            }
        }
    }

    private func isYAML(_ bytes: [UInt8]) -> Bool {
        if path.hasSuffix(".yaml") || path.hasSuffix(".yml") { return true }
        if path.hasSuffix(".json") { return false }
        return bytes.first { ![0x20, 0x09, 0x0A, 0x0D].contains($0) } != UInt8(ascii: "{")
    }

    private func unusable(_ reason: String) -> CommandFailure {
        .usage("the configuration file \(path) cannot be used: \(reason)")
    }

    // MARK: Keys

    /// A key of the file and its value, of the type that settings expect; nil for a mapping, an empty value or a wrong
    /// type.
    private struct Entry {
        var key: String
        var value: (Setting.ValueType) -> (any Sendable)?
    }

    private func json(_ bytes: [UInt8]) throws(CommandFailure) -> [Entry] {
        do throws(JSONError) {
            guard let object = try JSONValue.parse(bytes).object else {
                throw JSONError(.invalidValue, "it must be an object", path: "")
            }
            return object.members.map { member in Entry(key: member.key) { Self.content(member.value, $0) } }
        } catch {
            throw unusable("\(error)")
        }
    }

    private static func content(_ value: JSONValue, _ type: Setting.ValueType) -> (any Sendable)? {
        switch type {
        case .text, .word: return value.string
        case .flag: return value.bool
        case .number: return WholeNumber.parse(value.description, as: Int.self)
        case .list, .names:
            guard let array = value.array else { return value.string.flatMap(type.value(of:)) }
            return items(array.map(\.string), as: type)
        }
    }

    private func yaml(_ bytes: [UInt8]) throws(CommandFailure) -> [Entry] {
        do {
            guard let node = try Yams.compose(yaml: String(decoding: bytes, as: UTF8.self)) else { return [] }
            guard let mapping = node.mapping else { throw unusable("it must be a mapping of settings") }
            return mapping.map { pair in Entry(key: pair.key.string ?? "") { Self.content(pair.value, $0) } }
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            throw unusable("\(error)")
        }
    }

    private static func content(_ node: Yams.Node, _ type: Setting.ValueType) -> (any Sendable)? {
        switch type {
        case .text, .word: return node.null == nil ? node.scalar?.string : nil
        case .flag: return node.bool
        case .number: return node.scalar.flatMap { WholeNumber.parse($0.string, as: Int.self) }
        case .list, .names:
            if let sequence = node.sequence { return items(sequence.map { $0.scalar?.string }, as: type) }
            return node.null == nil ? node.scalar.flatMap { type.value(of: $0.string) } : nil
        }
    }

    /// Nil if an item is not a string.
    private static func items(_ items: [String?], as type: Setting.ValueType) -> (any Sendable)? {
        let texts = items.compactMap(\.self)
        guard texts.count == items.count else { return nil }
        if type == .names { return texts.joined(separator: ",") }
        return texts
    }

    private func checked(_ entries: [Entry]) throws(CommandFailure) -> [String: any Sendable] {
        let known = Setting.all.map(\.key)
        var values: [String: any Sendable] = [:]
        for entry in entries {
            guard let setting = Setting.all.first(where: { $0.key == entry.key }) else {
                let guess = NearestName.of(entry.key, among: known).map { "did you mean \($0)? " } ?? ""
                throw unusable("there is no setting `\(entry.key)`; \(guess)there are \(known.joined(separator: ", "))")
            }
            guard let value = entry.value(setting.type) else {
                throw unusable("`\(entry.key)` must be \(setting.type)")
            }
            guard values.updateValue(value, forKey: entry.key) == nil else {
                throw unusable("`\(entry.key)` is given twice")
            }
        }
        return values
    }
}
