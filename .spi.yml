version: 1
builder:
  configs:
    - documentation_targets:
        [Holdfast, HoldfastEntities, HoldfastNode, HoldfastClient, HoldfastCommands, HoldfastHTTP, HoldfastLedger,
         HoldfastMacros, HoldfastTesting, HoldfastWebhooks, HoldfastOperations, HoldfastArchive, HoldfastS3,
         HoldfastReadModels, HoldfastPostgreSQL]
