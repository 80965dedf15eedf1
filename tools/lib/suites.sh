# shellcheck shell=bash
# shellcheck disable=SC2034 # The scripts that source this file use its variables.
# Divides the tests into the short set and the rest. Source it in the repository's root.

# The lists have one name on each line.
suites=$(grep -oE '"[A-Za-z]+Tests"' Package.swift | tr -d '"' | sort -u)
# None of these needs a second BoringSSL, an HTTP client, GRDB or swift-syntax.
short_suites=$(printf '%sTests\n' Directory Engine Entities Expressions Gateway JSON Journal Ledger Linearizability Node \
    Primitives Processes Protocol Raft Shards Transport)

# Regular expressions for --filter and --skip. Together they match all tests outside the short set.
other_suites="^($(grep -vxF "$short_suites" <<<"$suites" | paste -sd '|' -))\."
slow="^($(grep -v '^#' Tests/slow-tests.txt | paste -sd '|' -))"
