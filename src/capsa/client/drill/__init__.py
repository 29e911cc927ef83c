"""Test restores (drills): `trial` simulates a recovery, over a `link` that fetches only from other computers."""
