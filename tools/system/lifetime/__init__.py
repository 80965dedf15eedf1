"""The lifetime test: seeded lives of a real cluster, checked against a model. See docs/internals/testing.md."""
