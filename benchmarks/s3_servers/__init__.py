"""S3 beside Garage, SeaweedFS and capsa's HTTP API, through one client: `python -m benchmarks.s3_servers`."""
