import HoldfastBuiltIn

/// The program that `tools/demo` builds: `holdfast` without `certificates` and without archives in S3, whose libraries
/// take minutes to compile.
@main
struct Demo {
    static func main() async { await Program.holdfast.main() }
}
