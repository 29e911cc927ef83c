"""OpenTofu keeps its state and its lock file in a bucket, and asks for server-side encryption."""

from __future__ import annotations

import json
import subprocess

import pytest

import capsa
from tests.big.s3_programs import OPENTOFU, environment, obtain, run, run_well
from tests.frontends.s3.conftest import Program, far_from_aws, up
from tests.loopback import loopback_alone

pytestmark = pytest.mark.big

CONFIGURATION = """
terraform {
  backend "s3" {
    bucket                      = "%(bucket)s"
    key                         = "site.tfstate"
    region                      = "us-east-1"
    endpoints                   = { s3 = "%(url)s" }
    encrypt                     = true
    use_lockfile                = true
    use_path_style              = true
    skip_credentials_validation = true
    skip_requesting_account_id  = true
    skip_metadata_api_check     = true
  }
}
variable "greeting" {}
resource "terraform_data" "greeting" { input = var.greeting }
output "greeting" { value = terraform_data.greeting.output }
"""


def test_the_state_is_stored_and_the_lock_file_keeps_a_second_run_out(room):
    tofu = obtain(OPENTOFU)
    capsa.create_home(home := room / "ann", name="Ann", copies=0)
    with loopback_alone(), far_from_aws(), up(home) as node:
        program = Program(home, node.s3, "--all-folders", "--can", "read,add,delete")
        bucket = program.bucket()
        (room / "main.tf").write_text(CONFIGURATION % {"bucket": bucket.name, "url": node.s3})
        variables = environment(room, AWS_ACCESS_KEY_ID=program.key["id"], AWS_SECRET_ACCESS_KEY=program.key["secret"])
        apply = (tofu, "apply", "-no-color")

        def stored_greeting():
            return json.loads(bucket.get("site.tfstate"))["outputs"]["greeting"]["value"]

        run_well(tofu, "init", variables=variables)
        run_well(*apply, "-auto-approve", "-var=greeting=Salve", variables=variables)
        assert (stored_greeting(), bucket.names()) == ("Salve", ["site.tfstate"])

        # A run holds the lock while it waits for the approval of its plan.
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen([*apply, "-var=greeting=Vale"], cwd=room, env=variables, **pipes) as first:
            assert any("Only 'yes' will be accepted" in line for line in first.stdout)
            assert bucket.names() == ["site.tfstate", "site.tfstate.tflock"]
            second = run(*apply, "-auto-approve", "-var=greeting=Ave", variables=variables)
            assert "Error acquiring the state lock" in second.stderr
            assert "PreconditionFailed" in second.stderr
            first.communicate("yes\n")
        assert (first.returncode, stored_greeting(), bucket.names()) == (0, "Vale", ["site.tfstate"])
        assert run_well(tofu, "output", "-raw", "greeting", variables=variables) == "Vale"
    assert "Traceback" not in node.log.read_text()
