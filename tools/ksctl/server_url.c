#include "tools/ksctl/server_url.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <string.h>
#include <strings.h>

/* Returns false if the part is absent or too long. */
static bool get_part(CURLU *url, CURLUPart part, char out[SERVER_URL_MAX])
{
    char *text = NULL;
    bool found = curl_url_get(url, part, &text, 0) == CURLUE_OK && strlen(text) < SERVER_URL_MAX;
    if (found)
        memcpy(out, text, strlen(text) + 1);
    curl_free(text);
    return found;
}

static bool has_part(CURLU *url, CURLUPart part)
{
    char *text = NULL;
    bool found = curl_url_get(url, part, &text, 0) == CURLUE_OK;
    curl_free(text);
    return found;
}

static bool get_base(CURLU *url, char out[SERVER_URL_MAX])
{
    if (!get_part(url, CURLUPART_URL, out))
        return false;
    for (size_t len = strlen(out); len > 0 && out[len - 1] == '/'; len--)
        out[len - 1] = '\0';
    return true;
}

/* libcurl normalizes addresses, and resolves "localhost" itself. Any other name could lead anywhere. */
static bool is_loopback(const char *host)
{
    struct in_addr address;
    if (inet_pton(AF_INET, host, &address) == 1)
        return ntohl(address.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    return strcmp(host, "[::1]") == 0 || strcasecmp(host, "localhost") == 0;
}

static const char *parse(struct server_url *out, CURLU *url, const char *text)
{
    char scheme[SERVER_URL_MAX];
    char host[SERVER_URL_MAX];
    CURLUcode code = curl_url_set(url, CURLUPART_URL, text, 0);
    if (code != CURLUE_OK)
        return curl_url_strerror(code);
    if (!get_part(url, CURLUPART_SCHEME, scheme) ||
        (strcmp(scheme, "http") != 0 && strcmp(scheme, "https") != 0))
        return "Unsupported URL scheme";
    if (strpbrk(text, "?#") != NULL)
        return "A query or fragment is not allowed";
    out->is_https = strcmp(scheme, "https") == 0;
    out->is_loopback = get_part(url, CURLUPART_HOST, host) && is_loopback(host);
    out->has_userinfo = has_part(url, CURLUPART_USER) || has_part(url, CURLUPART_PASSWORD);
    bool fits = get_base(url, out->base) && curl_url_set(url, CURLUPART_USER, NULL, 0) == CURLUE_OK &&
                curl_url_set(url, CURLUPART_PASSWORD, NULL, 0) == CURLUE_OK && get_base(url, out->shown);
    return fits ? NULL : "The URL is too long";
}

const char *server_url_parse(struct server_url *out, const char *text)
{
    CURLU *url = curl_url();
    *out = (struct server_url){0};
    const char *reason = url != NULL ? parse(out, url, text) : "Out of memory";
    curl_url_cleanup(url);
    return reason;
}
