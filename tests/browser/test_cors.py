"""A web page of another origin uses presigned URLs of S3, as far as the bucket's CORS rules allow."""

from __future__ import annotations

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from capsa.frontends.cli.demo.processes import run_well
from tests.frontends.s3.conftest import ALL, Program, far_from_aws, up

pytestmark = pytest.mark.big

FETCH = """async ([url, options]) => {
    const response = await fetch(url, options).catch(() => null);
    return response ? [response.status, response.headers.get("etag"), await response.text()] : "blocked";
}"""


class EmptyPage(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("content-type", "text/html")
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module", autouse=True)
def _far_from_aws():
    with far_from_aws():
        yield


@pytest.fixture
def port():
    """The port of a web site that has only an empty page."""
    with ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage) as server:
        threading.Thread(target=server.serve_forever).start()
        yield server.server_port
        server.shutdown()


def test_only_an_allowed_site_uploads_and_downloads(browser, port, tmp_path):
    run_well(home := tmp_path / "ann", "init", "--name", "Ann", "--copies", "0", "--no-passphrase")
    key = run_well(home, "access", "add", "site", "--all-folders", *ALL).last
    allowed, other = f"http://127.0.0.1:{port}", f"http://localhost:{port}"
    with up(home) as node, browser.new_context() as context:
        program, page = Program(home, node.s3, key=key), context.new_page()
        bucket, signer = program.bucket(), program.client(signature_version="s3v4")

        def fetch(origin, method, key="k", **options):
            link = signer.generate_presigned_url(f"{method.lower()}_object", {"Bucket": bucket.name, "Key": key})
            page.goto(origin)
            return page.evaluate(FETCH, [link, {"method": method, **options}])

        assert fetch(allowed, "PUT", body="too early") == "blocked"
        rule = {"AllowedOrigins": [allowed], "AllowedMethods": ["GET", "PUT"], "AllowedHeaders": ["content-type"]}
        bucket.put_bucket_cors(CORSConfiguration={"CORSRules": [rule | {"ExposeHeaders": ["ETag"]}]})
        stored = fetch(allowed, "PUT", body="{}", headers={"content-type": "application/json"})
        etag = bucket.head_object(Key="k")["ETag"]
        assert (stored, fetch(allowed, "GET")) == ([200, etag, ""], [200, etag, "{}"])
        assert fetch(allowed, "GET", "missing")[0] == 404
        assert [fetch(allowed, "DELETE"), fetch(other, "GET"), fetch(other, "PUT", body="x")] == ["blocked"] * 3
        assert bucket.versions("k") == [b"{}"]
