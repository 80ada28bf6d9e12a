/* check.h: assertions about our own state. They stay on in release builds: if an invariant is
 * broken, the program must stop before it loses data. Never use CHECK for input from the network or
 * from a file. */
#ifndef HOLDFAST_CHECK_H
#define HOLDFAST_CHECK_H

[[noreturn]] void check_failed(const char *what, const char *file, int line);

/* A program that can end in a better way than by abort sets this before it starts a thread. The
 * function gets the message, which has been printed already, and must not return. */
extern void (*check_handler)(const char *message);

/* the exit status of a command in which a CHECK has failed */
constexpr int EXIT_INTERNAL_ERROR = 70;

#define CHECK(cond) ((cond) ? (void)0 : check_failed(#cond, __FILE__, __LINE__))

/* The build clears every local variable. That takes as long as all other work on a small event if
 * the variable has room for a message. This mark is for such a variable, where each path sets it
 * before it is read. */
#if defined(__has_attribute) && __has_attribute(uninitialized)
#define NOT_CLEARED __attribute__((uninitialized))
#else
#define NOT_CLEARED
#endif

/* The struct of this type whose member `member` is at `ptr`. */
#define CONTAINER_OF(ptr, type, member) ((type *)(void *)((char *)(ptr) - offsetof(type, member)))

#endif
