#include "api/handlers/survey_call.h"

#include "api/handlers/handlers.h"

err_t survey_call_init(struct survey *out, struct call *call, struct reply *reply)
{
    struct health *health = health_open(call->options, NULL);
    *out = (struct survey){.health = health};
    if (health == NULL)
        return E_NO_MEMORY;
    err_t err = call_read(call, reply);
    reply->tag[0] = '\0';
    return err == E_OK ? survey_init(out, call->txn, health, NULL) : err;
}

void survey_call_close(struct survey *survey)
{
    health_free(survey->health);
    survey_close(survey);
}
