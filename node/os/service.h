/* service.h: sends a message to the service manager, as sd_notify(3) does. */
#ifndef HOLDFAST_NODE_OS_SERVICE_H
#define HOLDFAST_NODE_OS_SERVICE_H

/* This does nothing without NOTIFY_SOCKET in the environment, and never blocks. A message that
 * cannot be sent is lost. */
void service_notify(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

#endif
