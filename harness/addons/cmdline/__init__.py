"""What people type: the shell's grammar and words, kubectl's options, prompts."""
