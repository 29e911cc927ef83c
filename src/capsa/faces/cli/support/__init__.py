"""What `support-bundle` collects for a person who helps: `contents` gathers it, `masking` hides
people and files in it."""
