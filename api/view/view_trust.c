#include "api/view/view.h"
#include "base/text/hex.h"
#include "cluster/access/anchor_facts.h"

err_t view_cert(struct bytes cert, json_t **out)
{
    char print[2 * X509_PRINT_LEN + 1];
    struct x509_facts facts;
    err_t err = x509_look(cert, &facts);
    *out = NULL;
    if (err != E_OK)
        return err;
    *out = json_pack("{s:o, s:o, s:s, s:s, s:o, s:o}", "subject", view_text(facts.subject), "issuer",
                     view_text(facts.issuer), "serial", facts.serial, "fingerprint",
                     hex_text(print, facts.fingerprint, X509_PRINT_LEN), "not_before",
                     view_date(facts.not_before_s * 1000), "not_after", view_date(facts.not_after_s * 1000));
    return *out != NULL ? E_OK : E_NO_MEMORY;
}

static json_t *summary_json(const struct crl_summary *crl)
{
    char number[2 * CRL_NUMBER_LEN + 1];
    size_t zeros = 0;
    while (zeros + 1 < CRL_NUMBER_LEN && crl->number[zeros] == 0)
        zeros++;
    hex_text(number, crl->number + zeros, CRL_NUMBER_LEN - zeros);
    return json_pack("{s:o, s:s?, s:o, s:o, s:I}", "issuer", view_text(crl->issuer), "number",
                     crl->has_number ? number : NULL, "this_update", view_date(crl->this_update_s * 1000),
                     "next_update", view_date(crl->next_update_s * 1000), "revoked",
                     (json_int_t)(crl->marks.len / CRL_MARK_LEN));
}

/* The total, the dates of the CRL that is due first, and each CRL. */
static err_t view_crl(const struct anchor_record *anchor, json_t **out)
{
    struct crl_index index;
    *out = json_null();
    err_t err = anchor_facts_open_crls(&index, anchor);
    if (err != E_OK || anchor->crl.len == 0)
        return err;
    const struct crl_summary *due = &index.crls[0];
    uint64_t due_s = UINT64_MAX;
    json_t *lists = json_array();
    for (size_t i = 0; i < index.count; i++) {
        const struct crl_summary *crl = &index.crls[i];
        if (crl->next_update_s != 0 && crl->next_update_s < due_s && !crl_is_superseded(&index, i)) {
            due = crl;
            due_s = crl->next_update_s;
        }
        if (json_array_append_new(lists, summary_json(crl)) != 0)
            err = E_NO_MEMORY;
    }
    if (err == E_OK)
        *out = json_pack("{s:o, s:o, s:I, s:O}", "this_update", view_date(due->this_update_s * 1000),
                         "next_update", view_date(due->next_update_s * 1000), "revoked",
                         (json_int_t)crl_index_entries(&index), "lists", lists);
    json_decref(lists);
    crl_index_close(&index);
    return *out != NULL ? err : E_NO_MEMORY;
}

err_t view_anchor(const struct anchor_record *anchor, json_t **out)
{
    json_t *crl = NULL;
    err_t err = view_cert(anchor->cert, out);
    if (err == E_OK)
        err = view_crl(anchor, &crl);
    if (err == E_OK && (json_object_set_new(*out, "name", view_text(anchor->name)) != 0 ||
                        json_object_set_new(*out, "crl", crl) != 0 ||
                        json_object_set_new(*out, "set_by", view_hex(anchor->set_by, NODE_ID_LEN, "")) != 0 ||
                        json_object_set_new(*out, "changed", view_time(anchor->changed_ms)) != 0))
        err = E_NO_MEMORY;
    if (err != E_OK) {
        json_decref(*out);
        *out = NULL;
    }
    return err;
}
