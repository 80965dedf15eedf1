"""What the project's Python tools share to run nodes. It needs only the standard library.

`nodes` starts and queries nodes, `processes` starts and stops any server, `ports` finds free ports, `waiting` polls
within a time limit, and `servers` has the parts of HTTP proxies and mocks. A script adds `tools` to its module path to
import them. Time limits are the caller's, because they range from seconds in CI to hours in a benchmark.

This package does not build on the client library's `holdfast.testing`. That is public API, so it cannot change with the
needs of the tools, and it has a dependency of its own. Its cluster also has a fixed policy: loopback ports of its own
choice, no HOLDFAST_ variables, two minutes for a start, and SIGKILL to stop. Tests of the clients use it, as users do.
"""
