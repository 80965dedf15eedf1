#!/usr/bin/env bash
# Builds {name} and runs three nodes of it on this machine, with HTTP and a dashboard each, until Ctrl-C. What you save under Sources is built, and
# the nodes run it. Leaves nothing behind but the build.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tools/swift build --product "{name}"
exec ".build/quick/debug/{name}" dev "$@"
