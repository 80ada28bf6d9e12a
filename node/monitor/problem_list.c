/* problem_list.c: builds and frees a list of problems; see problem_list.h. */
#include "node/monitor/problem_list.h"

#include "protocol/admin/own_accounts.h"
#include "protocol/base/mem.h"

#include <stdarg.h>
#include <stdio.h>

constexpr int TEXT_SIZE = 2048; /* bytes; a longer text or command is cut */

__attribute__((format(printf, 1, 0))) static char *problem_format(const char *fmt, va_list ap)
{
    char text[TEXT_SIZE];
    vsnprintf(text, sizeof text, fmt, ap);
    return mem_str(text);
}

struct problem *problem_add(struct problem_list *list, enum problem_kind kind, const char *subject,
                            const char *fmt, ...)
{
    struct problem **at = &list->first;
    while (*at && (*at)->kind <= kind) {
        at = &(*at)->next;
    }
    va_list ap;
    va_start(ap, fmt);
    char *text = problem_format(fmt, ap);
    va_end(ap);
    *at = MEM_NEW(struct problem, .next = *at, .kind = kind, .subject = mem_str(subject),
                  .text = text, .action = "");
    return *at;
}

void problem_advise(struct problem *p, const char *action, const char *command, ...)
{
    va_list ap;
    va_start(ap, command);
    char *text = problem_format(command, ap); /* an argument may be the old command */
    va_end(ap);
    mem_free(p->command);
    p->command = text;
    p->action = action;
}

void problem_advise_on_check(struct problem *p, enum check_id check, const char *server,
                             const char *then)
{
    LOCAL_BUF(remedy, TEXT_SIZE);
    check_put_remedy(check, server, &remedy);
    mem_free(p->own_action);
    p->action = p->own_action = mem_printf("%s%s", buf_cstr(&remedy), then);
}

void problem_advise_on_setting(struct problem *p, const struct check_result *c, const char *source)
{
    if (c->needs_repair) {
        problem_advise(p, "Give the source new accounts for the nodes", REPAIR_COMMAND);
    } else if (c->statement[0]) {
        problem_advise(
            p, "Run this on the source, and correct its configuration if that sets the old value",
            "%s", c->statement);
    } else {
        problem_advise_on_check(p, c->id, source, "");
    }
}

struct node_subject problem_node(uint64_t id)
{
    struct node_subject subject;
    snprintf(subject.text, sizeof subject.text, "node %llu", (unsigned long long)id);
    return subject;
}

bool problem_list_join(const struct problem_list *list, enum problem_effect effect, char *text,
                       size_t size)
{
    size_t length = 0;
    bool found = false;
    text[0] = 0;
    for (const struct problem *p = list->first; p; p = p->next) {
        if (PROBLEM_KIND_ROWS[p->kind].effect != effect) {
            continue;
        }
        if (length < size) {
            length += (size_t)snprintf(text + length, size - length, "%s%s", found ? "; " : "",
                                       p->text);
        }
        found = true;
    }
    return found;
}

void problem_list_free(struct problem_list *list)
{
    for (struct problem *p; (p = list->first);) {
        list->first = p->next;
        mem_free(p->subject);
        mem_free(p->text);
        mem_free(p->own_action);
        mem_free(p->command);
        mem_free(p);
    }
}
