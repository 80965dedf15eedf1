import Testing

@main enum TestRunner {
    static func main() async { await __swiftPMEntryPoint() as Never }
}
