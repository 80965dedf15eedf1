"""Compiles the previous release's Swift examples against a build, as an application would: without package access.

It calls the compiler itself, so that an example which no longer compiles breaks nobody's build.
"""

import json
import re
import subprocess
from pathlib import Path

from . import RELEASES, Problem
from .steps import LIST

# The files of each module, in the order of their imports. Paths belong to the previous release, except those that begin
# with `Tests/Releases`. Only files that use nothing but the public API can be listed.
MODULES = {
    "TestSupport": ["Tests/Releases/Swift/TestSupport.swift"],
    "BankBefore": ["Tests/Support/Bank/Before/*"],
    "Bank": ["Tests/Support/Bank/After/*"],
    "ShopBefore": ["Tests/Support/Shop/Before/*"],
    "Shop": ["Tests/Support/Shop/After/*"],
    # Program.swift adds commands, which an application cannot do.
    "HoldfastExamples": [
        "Sources/Programs/Examples/[!P]*",
        "Sources/Programs/Examples/Program+*",
        "Tests/Releases/Swift/Program.swift",
    ],
    "ExampleTests": [
        *(f"Tests/ExamplesTests/{name}Tests.swift" for name in ("BankAccount", "Fault", "Order", "RateLimiter")),
        *(f"Tests/ExamplesTests/{name}Tests.swift" for name in ("Recipe", "ShoppingCart")),
        "Sources/Programs/Starter/Package/Stock.swift",
        "Sources/Programs/Starter/Package/StockTests.swift",
    ],
    "ManualTests": [
        *(f"Tests/HoldfastTestingTests/{name}Tests.swift" for name in ("DaysAndClocks", "FirstEntity")),
        *(f"Tests/NodeTests/{name}Tests.swift" for name in ("LoyaltyRecipe", "TwoNodeTutorial")),
        "Tests/Releases/Swift/NodeDirectory.swift",
    ],
    "MacroTests": [
        "Tests/MacrosTests/Account.swift",
        *(f"Tests/MacrosTests/{name}Tests.swift" for name in ("Account", "Flow", "Guide", "Shop")),
    ],
    "Blocks": ["Tests/Releases/Swift/Blocks.swift"],
    "TestRunner": ["Tests/Releases/Swift/TestRunner.swift"],
}
# The applications that the tutorials' shell blocks run.
PROGRAMS = ["BankBefore", "ShopBefore", "Shop"]
TESTS = ["TestRunner", "TestSupport", "Shop", "HoldfastExamples", "ExampleTests", "ManualTests", "MacroTests"]
# Together, these products of the build have all libraries that the examples use.
PRODUCTS = {"Bank": "Bank", "Shop": "Shop", "holdfast-examples": "HoldfastExamples"}
# Its blocks need a package that the build lacks.
NOT_COMPILED = "docs/guides/embed-in-hummingbird.md"


def _blocks(page: Path) -> list[str]:
    return re.findall(r"```swift\n(.*?)```", page.read_text(), re.DOTALL)


def _code(text: str) -> str:
    """Code without imports, comments, white space and commas."""
    return re.sub(r"(?m)^(\S+ )?import .*|(?<!\S)//.*|[\s,]", "", text)


class Examples:
    def __init__(self, tree: Path, build: Path, replacements: dict[str, str]) -> None:
        self.tree, self.build, self.replacements = tree, build, replacements
        self.output = tree / "programs"
        self.output.mkdir()
        self.sources = {module: self._read(patterns) for module, patterns in MODULES.items()}
        self.options = self._options()
        self.compiled = set[str]()

    def check_manual(self) -> None:
        """Checks that every Swift block of the manual is in one of the modules, and that these compile."""
        files = [_code(text) for sources in self.sources.values() for text in sources.values()]
        pages = [self.tree / "README.md", *self.tree.glob("docs/**/*.md"), *self.tree.glob("Sources/**/*.md")]
        for page in sorted(set(pages) - {self.tree / NOT_COMPILED}):
            for number, block in enumerate(_blocks(page), start=1):
                pattern = ".*".join(re.escape(_code(part)) for part in block.split("…"))
                if ".package(" not in block and not any(re.search(pattern, file) for file in files):
                    name = f"{page.relative_to(self.tree)} {number}"
                    raise Problem(f"nothing compiles a block of the manual. Add to Blocks.swift: // Block: {name}")
        self._compile(list(MODULES))

    def check_replacements(self) -> None:
        """Checks that the examples do not compile without any one of the replacements."""
        for old in self.replacements:
            others = {before: after for before, after in self.replacements.items() if before != old}
            modules = [module for module, files in self.sources.items() if any(old in text for text in files.values())]
            if all(self._run_compiler(module, others, "-typecheck").returncode == 0 for module in modules):
                raise Problem(f"the examples compile without this replacement, so remove it from {LIST.name}: {old}")

    def link_programs(self) -> None:
        for module in PROGRAMS:
            self._link([module])

    def link_tests(self) -> Path:
        return self._link(TESTS)

    def _read(self, patterns: list[str]) -> dict[Path, str]:
        """Returns the files' texts, with the manual's block in place of each line `// Block: PAGE NUMBER`."""

        def block(line: re.Match[str]) -> str:
            text = _blocks(self.tree / line[1])[int(line[2]) - 1]
            return re.sub(r"(?m)^(\S+ )?import .*|…", "", text)

        texts = {}
        for pattern in patterns:
            base = RELEASES.parents[1] if pattern.startswith("Tests/Releases") else self.tree
            if not (paths := sorted(base.glob(pattern))):
                raise Problem(f"there is no {pattern}. Update MODULES in {Path(__file__).name}.")
            for path in paths:
                texts[path.relative_to(base)] = re.sub(r"// Block: (\S+) (\d+)", block, path.read_text())
        return texts

    def _options(self) -> list[str | Path]:
        """The build's own options for finding C modules and macros."""
        described = json.loads((self.build / "description.json").read_text())["swiftCommands"].values()
        found: dict[tuple[str, ...], None] = {}
        for command in described:
            if command["moduleName"] in PRODUCTS.values():
                words = " ".join(json.dumps(word) for word in command["otherArguments"])
                for option in re.findall(r'"-Xcc" "-fmodule-map-file=[^"]*"|"-Xcc" "-I" "-Xcc" "[^"]*"', words):
                    found[tuple(re.findall(r'"([^"]*)"', option))] = None
        plugin = f"{self.build}/HoldfastMacroPlugin-tool#HoldfastMacroPlugin"
        return [
            *("-I", self.output, "-I", self.build / "Modules", "-module-cache-path", self.build / "ModuleCache"),
            *("-swift-version", "6", "-parse-as-library", "-enable-testing", "-suppress-warnings", "-wmo"),
            *("-enable-upcoming-feature", "InternalImportsByDefault", "-load-plugin-executable", plugin),
            *(word for option in found for word in option),
        ]

    def _run_compiler(
        self, module: str, replacements: dict[str, str], *options: str | Path
    ) -> subprocess.CompletedProcess[str]:
        # The files keep their places, because tests find pages by their own path. Modules share files through links.
        for path, text in self.sources[module].items():
            for old, new in replacements.items():
                text = text.replace(old, new)
            file = self.tree / path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.unlink(missing_ok=True)
            file.write_text(text)
        files = [self.tree / path for path in self.sources[module]]
        command: list[str | Path] = ["swiftc", "-module-name", module, *self.options, *options, *files]
        return subprocess.run(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def _compile(self, modules: list[str]) -> None:
        for module in MODULES:
            if module not in modules or module in self.compiled:
                continue
            options: list[str | Path] = ["-c", "-o", self.output / f"{module}.o", "-no-emit-module-separately-wmo"]
            options += ["-emit-module", "-emit-module-path", self.output / f"{module}.swiftmodule"]
            options += ["-Xfrontend", "-entry-point-function-name", "-Xfrontend", f"{module}_main"]
            compiler = self._run_compiler(module, self.replacements, *options)
            if compiler.returncode:
                advice = f"Repair that, or add a replacement under its upgrade step in {LIST.name}."
                raise Problem(f"{module} no longer compiles. {advice}\n{compiler.stdout}")
            self.compiled.add(module)

    def _link(self, modules: list[str]) -> Path:
        """Links a program that has the name and the entry point of the first module."""
        self._compile(modules)
        lists = [(self.build / f"{product}.product/Objects.LinkFileList").read_text() for product in PRODUCTS]
        own = re.compile(rf"/({'|'.join(PRODUCTS.values())})\.(build/|swiftmodule\.o)")
        libraries = sorted({line for text in lists for line in text.splitlines() if not own.search(line)})
        (self.output / "libraries").write_text("\n".join(libraries))
        program = self.output / modules[0]
        objects = [self.output / f"{module}.o" for module in modules]
        options = [
            "-use-ld=lld",
            "-lstdc++",
            "-Xlinker",
            "--gc-sections",
            "-Xlinker",
            f"--defsym=main={modules[0]}_main",
        ]
        subprocess.run(["swiftc", "-o", program, *options, *objects, f"@{self.output}/libraries"], check=True)
        return program
