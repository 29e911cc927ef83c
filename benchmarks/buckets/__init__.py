"""A store in a bucket beside obstore alone, on Garage and SeaweedFS: `python -m benchmarks.buckets`."""
