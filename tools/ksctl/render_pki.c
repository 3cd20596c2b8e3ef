/* render_pki.c - trust anchors and certificates, with the labels of routers. */
#include "tools/ksctl/ksctl.h"

static void render_crl(FILE *out, const json_t *anchor)
{
    if (!is_there(anchor, "crl")) {
        fprintf(out, "    CRL: none, no certificate is revoked\n");
        return;
    }
    fprintf(out, "    CRL: %lld revoked, issued %s, next update %s\n",
            (long long)number_at(anchor, "crl.revoked"), text_at(anchor, "crl.this_update"),
            is_there(anchor, "crl.next_update") ? text_at(anchor, "crl.next_update") : "not specified");
    size_t i;
    json_t *crl;
    json_array_foreach(value_at(anchor, "crl.lists"), i, crl) fprintf(
        out, "      %s: %lld revoked, number (hex) %s, next update %s\n", text_at(crl, "issuer"),
        (long long)number_at(crl, "revoked"), is_there(crl, "number") ? text_at(crl, "number") : "none",
        is_there(crl, "next_update") ? text_at(crl, "next_update") : "none");
}

void render_trustpoints(FILE *out, const json_t *trust)
{
    size_t i;
    json_t *anchor;
    json_array_foreach(value_at(trust, "trust_anchors"), i, anchor)
    {
        fprintf(out, "Trustpoint %s:\n", text_at(anchor, "name"));
        fprintf(out, "    Subject Name:\n    %s\n", text_at(anchor, "subject"));
        fprintf(out, "          Serial Number (hex): %s\n", text_at(anchor, "serial"));
        fprintf(out, "          Fingerprint SHA256: %s\n", text_at(anchor, "fingerprint"));
        fprintf(out, "    Valid until: %s\n", text_at(anchor, "not_after"));
        render_crl(out, anchor);
        fprintf(out, "\n");
    }
    if (json_array_size(value_at(trust, "trust_anchors")) == 0)
        fprintf(out, "No trust anchors: members authenticate with pre-shared keys\n");
    if (is_there(trust, "own"))
        fprintf(out, "This key server presents %s, valid until %s\n", text_at(trust, "own.subject"),
                text_at(trust, "own.not_after"));
    else
        fprintf(out, "This key server has no certificate for members\n");
}

static void render_certificate(FILE *out, const char *kind, const json_t *cert)
{
    fprintf(out, "%s\n", kind);
    fprintf(out, "  Certificate Serial Number (hex): %s\n", text_at(cert, "serial"));
    fprintf(out, "  Issuer:\n    %s\n", text_at(cert, "issuer"));
    fprintf(out, "  Subject:\n    %s\n", text_at(cert, "subject"));
    fprintf(out, "  Validity Date:\n    start date: %s\n    end   date: %s\n", text_at(cert, "not_before"),
            text_at(cert, "not_after"));
}

void render_pki_certificates(FILE *out, const json_t *trust)
{
    size_t i;
    json_t *anchor;
    if (is_there(trust, "own")) {
        render_certificate(out, "Certificate", value_at(trust, "own"));
        fprintf(out, "\n");
    }
    json_array_foreach(value_at(trust, "trust_anchors"), i, anchor)
    {
        render_certificate(out, "CA Certificate", anchor);
        fprintf(out, "  Associated Trustpoints: %s\n\n", text_at(anchor, "name"));
    }
}
