import Foundation
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import Yams

/// A configuration file in YAML or JSON: a flat mapping of settings.
///
/// Read once, as it may be a pipe (`--config <(…)`, `/dev/stdin`). JSON is a subset of YAML, so Yams reads both.
struct ConfigurationFile {
    var path: String

    /// A limit, as a device may never end.
    private static let bytesMax = 1 << 20

    /// By key, each of its setting's type.
    /// - Throws: for a file that cannot be read, is invalid, or has unknown keys.
    func values() throws(CommandFailure) -> [String: any Sendable] {
        guard let text = String(validating: try read(), as: UTF8.self) else {
            throw unusable("it has bytes that are not UTF-8")
        }
        let root: Yams.Node?
        do { root = try Yams.compose(yaml: text) } catch { throw unusable("\(error)") }
        // YAML may have only comments, but empty JSON is a file that was cut off.
        if root == nil, !path.hasSuffix(".json") { return [:] }
        guard let mapping = root?.mapping else { throw unusable("it must be a mapping of settings") }
        let known = Setting.all.map(\.key)
        var values: [String: any Sendable] = [:]
        for pair in mapping {
            let key = pair.key.string ?? ""
            guard let setting = Setting.all.first(where: { $0.key == key }) else {
                let guess = NearestName.of(key, among: known).map { "did you mean \($0)? " } ?? ""
                throw unusable("there is no setting `\(key)`; \(guess)there are \(known.joined(separator: ", "))")
            }
            guard let value = Self.content(pair.value, setting.type) else {
                throw unusable("`\(key)` must be \(setting.type)")
            }
            guard values.updateValue(value, forKey: key) == nil else { throw unusable("`\(key)` is given twice") }
        }
        return values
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

    private func unusable(_ reason: String) -> CommandFailure {
        .usage("the configuration file \(path) cannot be used: \(reason)")
    }

    /// Nil for a mapping, an empty value or a wrong type.
    private static func content(_ node: Yams.Node, _ type: Setting.ValueType) -> (any Sendable)? {
        switch type {
        case .text: return node.null == nil ? node.scalar?.string : nil
        case .word: return node.null == nil ? node.scalar?.string.lowercased() : nil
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
}
