"""An owner's secret: on the disk (`key_file`), as a `recovery_phrase`, and on the printed `kit`."""
