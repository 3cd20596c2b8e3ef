/* report_request.h - the private notification with which a key server asks an agent for a status report.
 * It has no data. */
#ifndef PROTO_GROUP_REPORT_REQUEST_H
#define PROTO_GROUP_REPORT_REQUEST_H

enum { NOTIFY_REPORT_REQUEST = 33621, IKE2_N_REPORT_REQUEST = 49625 };

#endif
