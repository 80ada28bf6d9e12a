/* test_archive_statements: the node's side of the archive, in a real cluster of one node with one
 * binlog file. The steps play `holdfast archive set` and the uploaders. */
#include "node/admin/handler.h"
#include "tests/unit/node/admin/control_script.h"
#include "tests/unit/unit.h"

#define FILE_7 "1 'mysql-bin.000007'"
#define SET_ARCHIVE \
    {"ALTER ARCHIVE TRIAL 5 BEGIN 'file:///backup' '' '' '/key'", "OK"}, \
        {"ALTER ARCHIVE TRIAL 5 ACCEPT 'k1' 0 ''", "OK"}, {"ALTER ARCHIVE TRIAL 5 END", "OK"}

static void run_steps(const char *const (*steps)[2], size_t n, enum flavour flavour)
{
    struct control_script script = {
        .steps = steps, .n = n, .roles = SQL_ALL_ROLES, .with_file = true, .flavour = flavour};
    control_script_run_alone(&script);
}
#define RUN(steps, flavour) run_steps(steps, sizeof steps / sizeof *steps, flavour)

static void only_the_newest_trial_sets_the_archive(void)
{
    static const char *const steps[][2] = {
        {"ALTER ARCHIVE TRIAL 4 BEGIN 'file:///old' '' '' ''", "OK"},
        {"ALTER ARCHIVE TRIAL 5 BEGIN 'file:///new' '' '' ''", "OK"},
        {"ALTER ARCHIVE TRIAL 4 ACCEPT '' 0 ''", "50005 "},
        {"ALTER ARCHIVE TRIAL 4 END", "50005 "},
        {"ALTER ARCHIVE TRIAL 0 ACCEPT '' 0 ''", "50010 "},
        {"ALTER ARCHIVE TRIAL 5 STEP 9", "50010 "},
        {"ALTER ARCHIVE TRIAL 5 ACCEPT '' 0 '' DRY RUN", "OK"},
        {"SHOW ARCHIVE", "*Lag_seconds|,,,,,,no,"},
        {"ALTER ARCHIVE TRIAL 5 ACCEPT '' 0 ''", "OK"},
        {"SHOW ARCHIVE", "*Lag_seconds|file:///new,"},
        {"SHOW ARCHIVE", "*,yes,1/mysql-bin.000007,1/mysql-bin.000007,0,"},
        {"SHOW ARCHIVE FILES", "*|1,mysql-bin.000007,0,,no,no,4,"},
        {"SHOW ARCHIVE FILES FROM 2 'mysql-bin.000007'", "50005 "},
    };
    RUN(steps, FLAVOUR_MYSQL);
}

static void progress_only_moves_forward(void)
{
    static const char *const steps[][2] = {
        SET_ARCHIVE,
        {"ALTER ARCHIVE 1 STORED " FILE_7 " OFFSET 900 TIME 60", "OK"},
        {"ALTER ARCHIVE 1 STORED " FILE_7 " OFFSET 500 TIME 120", "OK"},
        {"ALTER ARCHIVE 1 STORED 1 'mysql-bin.000008' OFFSET 950", "OK"},
        {"ALTER ARCHIVE 1 BEGINS " FILE_7 " TIME 1", "OK"},
        {"SHOW ARCHIVE", "*1/mysql-bin.000007,900,1970-01-01T00:00:01Z,1970-01-01T00:01:00Z,"},
        {"ALTER ARCHIVE 1 EXPIRE TO " FILE_7, "OK"},
        {"SHOW ARCHIVE", "*,yes,1/mysql-bin.000007,"},
        {"ALTER ARCHIVE OFF", "OK"},
        {"ALTER ARCHIVE 2 STORED " FILE_7 " OFFSET 999", "50005 "},
        SET_ARCHIVE,
        {"ALTER ARCHIVE 1 STORED " FILE_7 " OFFSET 999", "50005 "},
        {"SHOW ARCHIVE", "*1/mysql-bin.000007,0,~,~,"},
        {"ALTER ARCHIVE 3 FORWARD " FILE_7, "1064 "},
    };
    RUN(steps, FLAVOUR_MYSQL);
}

/* The answer begins with the epoch, "running" and "chosen". Node 1 leads. */
static void each_member_gets_its_turn_and_the_leader_last(void)
{
    static const char *const steps[][2] = {
        SET_ARCHIVE,
        {"REPORT ARCHIVE 0 2 'ready' ''", "*|1,yes,no,"},
        {"REPORT ARCHIVE 1 1 'ready' ''", "*|1,yes,yes,"},
        {"REPORT ARCHIVE 1 2 'ready' ''", "*|1,yes,yes,"},
        {"REPORT ARCHIVE 1 3 'ready' ''", "*|1,yes,no,"},
        {"REPORT ARCHIVE 1 1 'ready' ''", "*|1,yes,no,"},
        {"REPORT ARCHIVE 1 2 'failed' 'full'", "*|1,yes,no,"},
        {"REPORT ARCHIVE 1 2 'ready' 'full'", "*|1,yes,no,"},
        {"REPORT ARCHIVE 1 3 'ready' ''", "*|1,yes,yes,"},
        {"REPORT ARCHIVE 1 3 'failed' 'full'", "*|1,yes,no,"},
        {"REPORT ARCHIVE 1 1 'ready' ''", "*|1,yes,yes,"},
        {"REPORT ARCHIVE 1 1 'differs' 'other bytes'", "*|1,yes,no,"},
        {"REPORT ARCHIVE 1 2 'ready' 'full'", "*|1,yes,yes,"},
        {"SHOW ARCHIVE MEMBERS", "*|1,differs,other bytes,"},
        {"SHOW PROBLEMS", "*archive_differs"},
        {"REPORT ARCHIVE 1 2 'tired' ''", "50010 "},
    };
    RUN(steps, FLAVOUR_MYSQL);
}

static void a_backup_must_reach_the_archive(void)
{
    static const char *const mysql[][2] = {
        {"ALTER ARCHIVE KEEP 'a' '" CONTROL_UUID ":1-9'", "50046 there is no archive"},
        SET_ARCHIVE,
        {"ALTER ARCHIVE KEEP 'a' '" CONTROL_UUID ":1-8'", "50051 the transactions after"},
        {"ALTER ARCHIVE KEEP 'a' '0-1-5'", "50010 invalid GTIDs"},
        {"ALTER ARCHIVE KEEP '' '" CONTROL_UUID ":1-9'", "50010 "},
        {"ALTER ARCHIVE KEEP 'a' '" CONTROL_UUID ":1-9'", "OK"},
        {"ALTER ARCHIVE KEEP 'a' '" CONTROL_UUID ":1-9'", "OK"},
        {"ALTER ARCHIVE KEEP 'a' '" CONTROL_UUID ":1-10'", "50013 the base backup 'a' exists"},
        {"ALTER ARCHIVE KEEP 'b' '" CONTROL_UUID ":1-10'", "50052 the cluster does not hold"},
        {"ALTER ARCHIVE KEEP 'b' '" CONTROL_UUID ":1-9'", "OK"},
        {"ALTER ARCHIVE FORGET 'a'", "OK"},
        {"ALTER ARCHIVE FORGET 'a'", "50048 unknown base backup"},
        {"SHOW BACKUPS", "*Needs_from,Gtids,Hash,Warning,Extra_accounts|b,external,"},
        {"ALTER ARCHIVE KEEP 'c' '" CONTROL_UUID ":1-9'", "OK"},
        {"SHOW BACKUPS", "*:1-9,~,~,no|b,"},
    };
    static const char *const mariadb[][2] = {
        SET_ARCHIVE,
        {"ALTER ARCHIVE KEEP 'a' '0-2-7'", "50051 the transactions after"},
        {"ALTER ARCHIVE KEEP 'a' '0-1-5,1-1-3'", "50051 the transactions after"},
        {"ALTER ARCHIVE KEEP 'a' '0-2-7,1-1-3'", "OK"},
    };
    RUN(mysql, FLAVOUR_MYSQL);
    RUN(mariadb, FLAVOUR_MARIADB);
}

UNIT_MAIN("archive_statements", UNIT_TEST(only_the_newest_trial_sets_the_archive),
          UNIT_TEST(progress_only_moves_forward),
          UNIT_TEST(each_member_gets_its_turn_and_the_leader_last),
          UNIT_TEST(a_backup_must_reach_the_archive))
