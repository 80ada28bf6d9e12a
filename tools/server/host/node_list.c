/* node_list.c: reads and writes the gate's file of node addresses and certificates. */
#include "tools/server/host/node_list.h"

#include "protocol/admin/ports.h"
#include "protocol/base/mem.h"
#include "protocol/wire/tls.h"
#include "tools/common/client/input.h"

#include <string.h>

#define HEADING "# The nodes of the cluster. holdfast gate guard keeps this file current."
#define PEM_BEGIN "-----BEGIN CERTIFICATE-----"
#define PEM_END "-----END CERTIFICATE-----"
#define NODE_LINE "\n# node "

/* Returns the length of the text before the next node. */
static int list_part_length(const char *text)
{
    const char *end = strstr(text, NODE_LINE);
    return (int)(end ? (size_t)(end - text) : strlen(text));
}

void node_list_begin(struct buf *list, const char *authorities, const char *address,
                     const char *certificate)
{
    buf_str(list, HEADING "\n");
    /* The certificates that the nodes have generated must not stay trusted after a rotation. */
    for (const char *at = authorities, *end;
         (at = strstr(at, PEM_BEGIN)) && (end = strstr(at, PEM_END)); at = end) {
        LOCAL_STR(pem) = mem_printf("%.*s" PEM_END "\n", (int)(end - at), at);
        struct tls_cert_names names;
        if (tls_cert_describe(pem, 0, &names) && !strstr(names.subject, TLS_GENERATED_SUFFIX)) {
            buf_str(list, pem);
        }
    }
    buf_printf(list, NODE_LINE "0 %s\n%s", address, certificate);
}

bool node_list_read(const struct node *node, struct buf *list)
{
    return node->tls.ca && !input_read_path(node->tls.ca, list) &&
           !strncmp(buf_cstr(list), HEADING, strlen(HEADING));
}

size_t node_list_addresses(const char *list, struct env_addr addrs[NODE_ADDRS_MAX])
{
    size_t n = 0;
    for (const char *at = list; n < NODE_ADDRS_MAX && (at = strstr(at, NODE_LINE));) {
        struct env_addr addr;
        at += strlen(NODE_LINE);
        at += strspn(at, "0123456789");
        at += strspn(at, " ");
        LOCAL_STR(address) = mem_printf("%.*s", (int)strcspn(at, "\n"), at);
        /* A local socket would be used without TLS. */
        if (!env_addr_parse(address, PORT_CLIENTS, &addr, nullptr) && !addr.is_path) {
            addrs[n++] = addr;
        }
    }
    return n;
}

static void list_put_node(const struct result *rows, size_t row, const char *list, struct buf *next)
{
    const char *address = rows_text(rows, row, CERTIFICATE_Address),
               *certificate = rows_text(rows, row, CERTIFICATE_Certificate);
    LOCAL_STR(line) = mem_printf(NODE_LINE "%s ", rows_text(rows, row, CERTIFICATE_Node));
    const char *known = strstr(list, line);
    if (certificate[0] && address[0]) {
        buf_printf(next, "%s%s\n%s", line, address, certificate);
    } else if (known) {
        buf_printf(next, "%.*s", 1 + list_part_length(known + 1), known);
    }
}

bool node_list_fetch(struct node *node, const char *list, struct buf *next)
{
    LOCAL_RESULT(rows);
    if (node_try(node, "SHOW CLUSTER CERTIFICATES", &rows)) {
        return false;
    }
    buf_printf(next, "%.*s", list_part_length(list), list);
    /* The rows come in the order of the members' answers. The file must not change with that. */
    unsigned long long id = 0;
    for (size_t row; (row = rows_next_by_number(&rows, CERTIFICATE_Node, &id)) < rows.nrows;) {
        list_put_node(&rows, row, list, next);
    }
    return true;
}
