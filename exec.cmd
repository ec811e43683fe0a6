@rem `npm start` uses the shell command `exec`, so that signals reach the node. This file replaces it on Windows.
@%*
