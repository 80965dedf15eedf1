import ArgumentParser
import Foundation
import HoldfastOperations

/// The options of `node`. The command line overrides the environment, which overrides the configuration file.
struct NodeOptions: ParsableArguments {
    @OptionGroup var given: SettingOptions

    @Option(
        help: ArgumentHelp("A JSON or YAML file of settings. Default: HOLDFAST_CONFIG.", valueName: "file"),
        completion: .file())
    var config: String?

    @Flag(help: "Show every setting with its value and source, and exit.")
    var printConfig = false

    func resolve(environment: [String: String] = ProcessInfo.processInfo.environment) throws(CommandFailure)
        -> ResolvedSettings
    {
        try ResolvedSettings(
            options: given.values, environment: environment, file: config ?? environment.nonEmpty("HOLDFAST_CONFIG"))
    }
}

/// An option for each setting.
///
/// The parser finds a type's options by reflection and decodes them by name. Both use `Setting.all` here instead of
/// properties.
struct SettingOptions: ParsableArguments, CustomReflectable {
    /// What was given, by the setting's key.
    private(set) var values: [String: any Sendable] = [:]

    init() {}

    private struct Key: CodingKey {
        var stringValue: String
        var intValue: Int? { nil }
        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: Key.self)
        for setting in Setting.all {
            let key = Key(stringValue: setting.key)
            switch setting.type {
            case .flag:
                if try container.decode(Flag<Bool>.self, forKey: key).wrappedValue { values[setting.key] = true }
            case .list:
                let items = try container.decode(Option<[String]>.self, forKey: key).wrappedValue
                if !items.isEmpty { values[setting.key] = items }
            case .number: values[setting.key] = try container.decode(Option<Int?>.self, forKey: key).wrappedValue
            case .text, .names, .word:
                values[setting.key] = try container.decode(Option<String?>.self, forKey: key).wrappedValue
            }
        }
    }

    var customMirror: Mirror { Mirror(self, children: Setting.all.map { (label: $0.key, value: $0.argument) }) }
}

extension Setting {
    fileprivate var argument: Any {
        let name = NameSpecification.customLong(option)
        let help = ArgumentHelp(
            type == .list ? about + " May be given several times." : about + range, valueName: valueName)
        switch type {
        case .flag: return Flag(wrappedValue: false, name: name, help: help)
        case .list: return Option<[String]>(wrappedValue: [], name: name, help: help)
        case .number: return Option<Int?>(name: name, help: help, transform: WholeNumber.option)
        case .text, .names: return Option<String?>(name: name, help: help, completion: completion)
        case .word(let words):
            return Option<String?>(name: name, help: help, completion: .list(words)) { text in
                if words.contains(text) { return text }
                throw ValidationError("it must be \(words.joined(separator: ", ")).")
            }
        }
    }

    /// ` From 1 to 4096. Default: 10.`, or the parts that apply.
    private var range: String {
        var text = ""
        if case .number(let range) = type { text += " From \(range.lowerBound) to \(range.upperBound)." }
        if case .word(let words) = type { text += " One of \(words.joined(separator: ", "))." }
        if let defaultText, type != .flag { text += " Default: \(defaultText)." }
        return text
    }

    private var completion: CompletionKind? {
        switch valueName {
        case "dir": .directory
        case "file": .file()
        default: nil
        }
    }
}
