"""This node's store: delete what is unclaimed, find and repair damage, and limit what others keep here.

May use, of the packages beside it: `blocks`, `copies`, `members`, `peers`, `state`.
"""
