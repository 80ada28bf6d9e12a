"""What the tests of `holdfast undo` share. It follows docs/recovery.md#undo-a-transaction, and knows nothing of the command's code.

site.py     a source, one node and a replica, and the command
schema.py   random tables and values
history.py  random mistakes and later writes, with exact snapshots around each statement
model.py    what an undo has to do with such a history
"""
