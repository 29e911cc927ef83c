"""What `support-bundle` collects: `contents` gathers it, `masks` hides people and files, `secrets` checks it."""
