"""Every command is declared as harmless, or names a safety test that guards the data which it could destroy."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

from capsa.frontends.cli.commands import SUMMARIES

GUARDS = {
    "backup": (
        "scenarios/test_needed_data.py",
        "test_backup_keeps_a_deleted_file_in_the_catalog_until_its_snapshot_has_as_many_copies",
    ),
    "bin": (
        "frontends/cli/commands/test_bin.py",
        "test_bin_empty_spares_removed_content_that_a_snapshot_or_another_file_needs",
    ),
    "cluster": (
        "api/cluster/test_layout.py",
        "test_cluster_remove_spares_files_and_data_directories_that_the_cluster_did_not_create",
    ),
    "compact": (
        "frontends/cli/commands/test_compact.py",
        "test_compact_frees_the_space_of_removed_files_and_every_snapshot_still_restores",
    ),
    "copies": (
        "scenarios/test_fewer_copies.py",
        "test_lowering_the_number_of_copies_deletes_no_copy_and_stops_no_repair",
    ),
    "doctor": (
        "frontends/cli/commands/test_doctor_rebuild.py",
        "test_files_are_readable_after_doctor_rebuilds_a_lost_or_damaged_index",
    ),
    "evict": ("scenarios/test_departures.py", "test_evict_deletes_an_owners_blocks_only_after_other_nodes_hold_them"),
    "forget": (
        "frontends/cli/commands/test_snapshots.py",
        "test_forget_keeps_versions_that_are_current_or_retained_or_in_another_snapshot",
    ),
    "free": (
        "frontends/cli/commands/test_free.py",
        "test_free_neither_suggests_nor_removes_a_file_that_is_still_needed",
    ),
    "get": ("frontends/cli/commands/test_get.py", "test_get_overwrites_a_different_local_file_only_with_force"),
    "init": ("frontends/cli/test_homes.py", "test_init_on_an_existing_data_directory_is_refused_and_changes_nothing"),
    "join": ("api/home/test_folder.py", "test_creating_a_data_directory_over_an_existing_one_is_refused"),
    "kit": ("frontends/cli/commands/test_recover.py", "test_kit_does_not_overwrite_an_existing_file"),
    "leave": ("scenarios/test_leaving.py", "test_leave_hands_all_copies_to_other_nodes_first"),
    "mv": ("api/files/test_moves.py", "test_moving_onto_a_different_file_is_refused_or_keeps_that_file_as_a_version"),
    "offload": ("scenarios/test_offloading.py", "test_offload_deletes_nothing_if_too_few_other_nodes_hold_the_file"),
    "passphrase": (
        "api/home/test_folder.py",
        "test_an_interrupted_passphrase_change_leaves_the_old_or_the_new_keystore",
    ),
    "put": (
        "frontends/cli/commands/test_put_mirror.py",
        "test_put_mirror_makes_a_snapshot_before_removing_files_and_refuses_a_mass_removal",
    ),
    "recover": (
        "frontends/cli/commands/test_recover_from_stores.py",
        "test_recover_from_a_friends_data_directory_restores_the_files_and_changes_nothing_there",
    ),
    "repair": (
        "scenarios/test_needed_data.py",
        "test_repair_releases_an_unexplained_claim_only_after_a_week_and_an_answer_from_every_member",
    ),
    "restore": (
        "frontends/cli/commands/test_restore.py",
        "test_restore_overwrites_and_deletes_local_files_only_after_confirmation_and_a_backup_of_them",
    ),
    "resume": (
        "api/backup/jobs/test_resume.py",
        "test_resume_does_not_overwrite_local_files_that_differ_from_the_backup",
    ),
    "revoke": (
        "frontends/cli/commands/test_revoke.py",
        "test_revoke_names_the_files_that_would_lose_their_last_copy_and_stops_if_fetching_them_fails",
    ),
    "rm": ("frontends/cli/commands/test_rm.py", "test_rm_of_a_folder_spares_a_folder_whose_name_begins_the_same"),
    "support-bundle": ("api/home/test_new_files.py", "test_an_output_file_never_overwrites_an_existing_file"),
    "target": (
        "frontends/cli/commands/test_target.py",
        "test_target_remove_first_fetches_the_data_that_only_the_target_has_or_requires_force",
    ),
    "up": (
        "scenarios/test_collection.py",
        "test_garbage_collection_deletes_only_released_blocks_and_only_after_the_bin_period",
    ),
    "web": (
        "api/desktop/test_restoring_to_disk.py",
        "test_a_restore_from_the_web_ui_does_not_overwrite_a_different_local_file",
    ),
}
"""For each command that could delete or overwrite stored data, local files or keys: one safety test, with its file."""

HARMLESS = {
    "access",
    "acknowledge",
    "away",
    "balance",
    "card",
    "completion",
    "cp",
    "demo",
    "diff",
    "drill",
    "du",
    "find",
    "help",
    "history",
    "info",
    "invite",
    "lock",
    "ls",
    "man",
    "members",
    "mount",
    "peers",
    "publish",
    "restart",
    "rotate",
    "service",
    "share",
    "snapshot",
    "snapshots",
    "status",
    "stop",
    "succession",
    "top",
    "unlock",
    "unpublish",
    "verify",
    "wait",
    "what-if",
}
"""The commands that do not themselves delete or overwrite such data."""


def test_every_command_is_declared_as_either_guarded_or_harmless():
    advice = "Add a new command to GUARDS if it can delete or overwrite data, and otherwise to HARMLESS."
    assert sorted([*GUARDS, *HARMLESS]) == sorted(SUMMARIES), advice


@pytest.mark.parametrize("command", GUARDS)
def test_the_guard_of_a_destructive_command_is_marked_as_a_safety_test(command):
    file, name = GUARDS[command]
    module = ast.parse((Path(__file__).parent / file).read_bytes())
    functions = {node.name: node for node in module.body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}
    assert name in functions
    assert "pytest.mark.safety" in [ast.unparse(decorator) for decorator in functions[name].decorator_list]
