"""What each role can read, change or stop."""
