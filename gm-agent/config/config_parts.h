/* config_parts.h - between config*.c and enrol.c. */
#ifndef GM_AGENT_CONFIG_CONFIG_PARTS_H
#define GM_AGENT_CONFIG_CONFIG_PARTS_H

#include "gm-agent/config/config.h"

/* psk, psk_file; certificate, private_key, trust_anchors (after local is known). */
err_t config_read_credentials(const struct conf_node *root, struct gm_config *out,
                              struct conf_error *error);
/* A device name as the kernel takes it: no slash, no blank, not "." or "..". */
bool config_device_name_ok(const char *name);
/* Devices towards the WAN and our address among them; towards the hosts, and
 * which of those elsewhere are probed (after wan and tun are known). */
err_t config_read_wan(const struct conf_node *datapath, struct gm_datapath_config *out,
                      struct conf_error *error);
err_t config_read_lan(const struct conf_node *datapath, struct gm_datapath_config *out,
                      struct conf_error *error);
err_t config_read_deny(const struct conf_node *datapath, struct gm_datapath_config *out,
                       struct conf_error *error);
void config_check_entries(const struct conf_node *root, struct gm_config *config); /* adds warnings */
err_t config_read_traffic(const struct conf_node *datapath, struct gm_datapath_config *out,
                          struct conf_error *error);
/* Reads protocol and ppk, after the IKE proposals. */
err_t config_read_protocol(const struct conf_node *root, struct gm_config *out, struct conf_error *error);

#endif
