// access.js - whether this browser needs a token. If it does, the server replaces this file (handlers_page.c).
export const needsToken = false;
