/* redact.h - removes credentials from text that is about to be logged or stored. Pure. */
#ifndef BASE_TEXT_REDACT_H
#define BASE_TEXT_REDACT_H

/* Replaces API, join and enrolment tokens, and the values of URL parameters such as "token" and "password",
 * with up to three asterisks. Works in place; the text never grows. */
void redact_credentials(char *text);

#endif
