/* survey_call.h - makes the survey for a request, together with its transaction and its health report. */
#ifndef API_HANDLERS_SURVEY_CALL_H
#define API_HANDLERS_SURVEY_CALL_H

#include "api/inventory/survey.h"
#include "api/route.h"

/* The reply loses its entity tag, because evidence ages without any change to the
 * store. Call survey_call_close even after an error. The errors are those of call_read and survey_init. */
err_t survey_call_init(struct survey *out, struct call *call, struct reply *reply);
void survey_call_close(struct survey *survey);

#endif
