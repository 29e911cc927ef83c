"""This node's store: delete what is unclaimed, find and repair damage, and limit what others keep here."""
