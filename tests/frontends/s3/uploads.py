"""An upload in parts."""

from __future__ import annotations

from tests.frontends.s3.conftest import MIB
from tests.node.network import noise

FIRST = noise(5 * MIB + 7, "first")


class Upload:
    def __init__(self, bucket, key="k", **options):
        self.bucket, self.etags = bucket, {}
        self.named = {"Key": key, "UploadId": bucket.create_multipart_upload(Key=key, **options)["UploadId"]}

    def send(self, number, data):
        self.etags[number] = self.bucket.upload_part(**self.named, PartNumber=number, Body=data)["ETag"]

    def through(self, bucket):
        """Send the next requests to the same bucket on another host."""
        self.bucket = bucket
        return self

    def complete(self, *numbers, **options):
        parts = [{"PartNumber": number, "ETag": self.etags[number]} for number in numbers or sorted(self.etags)]
        return self.bucket.complete_multipart_upload(**self.named, MultipartUpload={"Parts": parts}, **options)
