services:
  probe:
    environment: {WORD: overridden}
