-- What the tested readers ask a node when they connect.
SELECT @@version_comment LIMIT 1
SHOW GLOBAL VARIABLES LIKE 'BINLOG_CHECKSUM'
SHOW GLOBAL VARIABLES LIKE 'gtid_purged'
SHOW GLOBAL VARIABLES LIKE 'GTID_MODE'
SHOW MASTER STATUS
SHOW BINARY LOG STATUS
SHOW BINARY LOGS
SHOW MASTER LOGS
SELECT @@global.gtid_purged
SELECT @@GLOBAL.GTID_EXECUTED
SELECT @@gtid_current_pos
SELECT @@GLOBAL.gtid_binlog_pos
select @@server_id
SHOW GLOBAL VARIABLES LIKE 'binlog_format'
SHOW GLOBAL VARIABLES LIKE 'binlog_row_image'
SHOW VARIABLES LIKE 'BINLOG_ROW_METADATA'
SHOW VARIABLES WHERE Variable_name IN ('rpl_semi_sync_master_enabled','rpl_semi_sync_source_enabled')
SET NAMES utf8mb4
set wait_timeout=9999999
show binlog events limit 1
