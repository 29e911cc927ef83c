"""The decisions behind the lifecycle rules of S3 buckets (docs/design/how-it-works.md#lifecycle-rules).

`ages` tells since when a catalog entry exists, without trusting its writer's clock. `expiry` decides when the rules
remove what, and `index` finds the paths that must be examined. `acceptance` tells the mass-change alarm which rules the
owner knows of, and `descriptions` words the rules for the owner.
"""
