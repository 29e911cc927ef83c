"""A web site of another origin lets visitors upload through a signed form, and shows them public objects."""

from __future__ import annotations

import html
import io
import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import pytest
from PIL import Image
from playwright.sync_api import expect

from capsa.frontends.cli.demo.processes import run_well
from tests.browser.conftest import log_in
from tests.frontends.http.conftest import Site
from tests.frontends.s3.conftest import MIB, Program, far_from_aws, up
from tests.node.network import noise

pytestmark = pytest.mark.big

PAGE_WITH_SCRIPT = "<p>as stored</p><script>document.querySelector('p').textContent = 'changed by the script'</script>"


@pytest.fixture(scope="module", autouse=True)
def _far_from_aws():
    with far_from_aws():
        yield


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    home = tmp_path_factory.mktemp("public") / "ann"
    run_well(home, "init", "--name", "Ann", "--copies", "0", "--no-passphrase")
    return home


@pytest.fixture(scope="module")
def node(home):
    with up(home) as node:
        yield node
    assert "Traceback" not in node.log.read_text()


@pytest.fixture(scope="module")
def program(home, node):
    key = run_well(home, "access", "add", "site", "--all-folders", "--can", "read,add,public").last
    return Program(home, node.s3, key=key)


@pytest.fixture
def bucket(program):
    """A bucket in which everybody may get the objects that begin with `public/`."""
    bucket = program.bucket()
    resource = f"arn:aws:s3:::{bucket.name}/public/*"
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": resource}
    bucket.put_bucket_policy(Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    return bucket


@pytest.fixture
def page(browser):
    with browser.new_context() as context:
        yield context.new_page()


@contextmanager
def web_site(pages):
    """Serve HTML by path, and yield the site's URL. `pages` may be filled later."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("content-type", "text/html; charset=utf-8")
            self.end_headers()
            self.wfile.write(pages.get(urlsplit(self.path).path, "").encode())

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://localhost:{server.server_port}"
        finally:
            server.shutdown()


def form_of(signed):
    hidden = "".join(
        f'<input type="hidden" name="{name}" value="{html.escape(value)}">' for name, value in signed["fields"].items()
    )
    # The button's field follows the file, as in Amazon's own example, and must be ignored.
    visible = '<input type="file" name="file"><input type="submit" name="submit" value="Upload">'
    return f'<form action="{signed["url"]}" method="post" enctype="multipart/form-data">{hidden}{visible}</form>'


def test_a_signed_form_uploads_a_file_within_its_size_limit(program, bucket, page):
    pages = {"/thanks": "<h1>Thank you</h1>"}
    with web_site(pages) as site:
        fields = {"Content-Type": "application/pdf", "success_action_redirect": f"{site}/thanks"}
        conditions = [*({name: value} for name, value in fields.items()), ["content-length-range", 1, 3 * MIB]]
        signer = program.client(signature_version="s3v4")
        pages["/"] = form_of(signer.generate_presigned_post(bucket.name, "inbox/${filename}", fields, conditions))

        def upload(name, content):
            page.goto(site)
            page.set_input_files("[type=file]", {"name": name, "mimeType": "text/plain", "buffer": content})
            page.get_by_role("button", name="Upload").click()

        upload("résumé 1.pdf", content := noise(3 * MIB, "form"))
        expect(page.get_by_role("heading")).to_have_text("Thank you")
        head = bucket.head_object(Key=(key := "inbox/résumé 1.pdf"))
        assert parse_qs(urlsplit(page.url).query) == {"bucket": [bucket.name], "key": [key], "etag": [head["ETag"]]}
        assert (bucket.get(key), head["ContentType"]) == (content, "application/pdf")

        with page.expect_response(lambda response: response.request.method == "POST") as refusal:
            upload("large.pdf", content + b"!")
        assert (refusal.value.status, bucket.names()) == (400, [key])


def test_a_site_shows_a_public_image_but_not_a_private_one(program, bucket, page):
    Image.new("RGB", (30, 20), "red").save(image := io.BytesIO(), "PNG")
    keys = ("public/logo.png", "private/logo.png")
    for key in keys:
        bucket.put(key, image.getvalue(), ContentType="image/png")
    with web_site({"/": "".join(f'<img src="{program.url}/{bucket.name}/{key}">' for key in keys)}) as site:
        page.goto(site)
        assert page.evaluate("[...document.images].map(image => image.naturalWidth)") == [30, 0]


def test_a_public_page_is_shown_without_running_its_script(program, bucket, page):
    with web_site({"/": PAGE_WITH_SCRIPT}) as site:
        page.goto(site)
        assert page.inner_text("p") == "changed by the script"
    bucket.put("public/index.html", PAGE_WITH_SCRIPT.encode(), ContentType="text/html")
    page.goto(f"{program.url}/{bucket.name}/public/index.html")
    assert page.inner_text("p") == "as stored"


def test_the_settings_of_the_web_ui_show_what_is_public_and_when_a_key_was_used(home, node, bucket, page):
    log_in(page, Site(home, node.http), "#/settings/")
    expect(page.get_by_role("listitem").filter(has_text=f"{bucket.name}/public/")).to_contain_text(
        "Everybody can download"
    )
    expect(page.get_by_text("make objects public in all folders")).to_contain_text("last used here")
