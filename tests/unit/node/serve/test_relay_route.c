/* test_relay_route: who answers a statement of an account with the relay. */
#include "node/serve/relay_route.h"
#include "tests/unit/unit.h"

#include <string.h>

static void check_routes(enum relay_route route, const char *const *statements)
{
    for (; *statements; statements++) {
        bool is_right = relay_route_of(*statements, strlen(*statements)) == route;
        UNIT_STR(is_right ? "" : *statements, "");
    }
}

#define ROUTES(route, ...) check_routes(route, (const char *const[]){__VA_ARGS__, nullptr})

static void the_node_answers_for_the_binlog(void)
{
    ROUTES(ROUTE_NODE, "SHOW BINARY LOGS", "SHOW BINLOG EVENTS", "SHOW MASTER STATUS",
           "SHOW STATUS LIKE 'binlog_snapshot_%'", "SELECT @@global.gtid_purged",
           "select @@gtid_executed from dual", "SELECT GTID_SUBTRACT('', '')",
           "show global variables like 'BINLOG_CHECKSUM'", "SHOW VARIABLES LIKE '%gtid%'",
           "SHOW VARIABLES LIKE ?", "SET @master_heartbeat_period = 1", "SET @slave_uuid = UUID()",
           "SET STATEMENT max_statement_time=1.5 FOR SHOW MASTER STATUS", "RESET MASTER",
           "FLUSH PRIVILEGES", "SHOW /*!99999 TABLES */ BINLOG EVENTS", "SET PASSWORD = 'a'");
}

static void the_server_answers_for_its_session_and_its_tables(void)
{
    ROUTES(ROUTE_SESSION, "/* driver-9.1 */SELECT @@time_zone", "SET NAMES utf8mb4", "commit",
           "SET @mine = 1", "SET max_statement_time = 1", "SHOW VARIABLES", "USE `shop`;");
    ROUTES(ROUTE_SCHEMA, "SHOW FULL TABLES IN `a`", "SHOW CREATE TABLE a", "SHOW TABLE STATUS");
    ROUTES(ROUTE_ROWS, "SELECT server_id, gtid(1) FROM t", "(SELECT 1) UNION (SELECT 2)",
           "SET @a = (SELECT b FROM t)", "WITH c AS (SELECT deleted FROM t) SELECT * FROM c",
           "BEGIN", "SELECT 'a\\' FROM t", "START TRANSACTION /*!40100 WITH CONSISTENT SNAPSHOT */",
           "SET STATEMENT max_statement_time=600 FOR SELECT * FROM t");
    ROUTES(ROUTE_LOCK, "FLUSH TABLES WITH READ LOCK", "flush tables `a`.`b`,c with read lock;",
           "LOCK TABLES t READ");
    ROUTES(ROUTE_UNLOCK, "UNLOCK TABLES");
}

static void nothing_hides_a_change_from_the_node(void)
{
    ROUTES(ROUTE_REFUSED, "", "FLUSH TABLES", "FLUSH TABLES /*!99999 WITH READ LOCK */",
           "FLUSH TABLES `\x81` # ` WITH READ LOCK", "/*!99999 SELECT */ RESET MASTER",
           "/*M! RESET MASTER */ SELECT", "-- a\nSELECT 1", "SELECT 1; RESET MASTER",
           "BEGIN NOT ATOMIC {", "BEGIN /*M! NOT ATOMIC RESET MASTER; END */",
           "SET STATEMENT sql_mode='' FOR RESET MASTER", "SET /*!50000ROLE*/ writer",
           "SET @a = 1, PASSWORD = 'a'", "EXECUTE IMMEDIATE 'RESET MASTER'", "XA COMMIT 'a'",
           "WITH c AS (SELECT 1) DELETE FROM t", "with c as (select 1)update t set a = 1");
}

UNIT_MAIN("relay_route", UNIT_TEST(the_node_answers_for_the_binlog),
          UNIT_TEST(the_server_answers_for_its_session_and_its_tables),
          UNIT_TEST(nothing_hides_a_change_from_the_node))
