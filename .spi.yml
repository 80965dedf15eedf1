version: 1
builder:
  configs:
    - documentation_targets: [Holdfast, HoldfastCommands, HoldfastTesting, HoldfastEntities, HoldfastNode]
