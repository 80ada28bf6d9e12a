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
SELECT VERSION()
SELECT UNIX_TIMESTAMP()
SELECT @@GLOBAL.GTID_MODE
SELECT @@GLOBAL.SERVER_UUID
SELECT @@GLOBAL.gtid_domain_id AS Domain
SELECT @@binlog_format
SELECT @@server_id as server_id
select @@GLOBAL.binlog_checksum as checksum
SET AUTOCOMMIT = 0
SET @mariadb_slave_capability='4'
SET @master_binlog_checksum='NONE', @source_binlog_checksum='NONE'
SELECT @source_binlog_checksum
set @master_binlog_checksum= @@global.binlog_checksum
SELECT @master_binlog_checksum
SET @master_heartbeat_period=15000000000
SET @slave_connect_state = '0-1-1'
set @slave_uuid=uuid()
SHOW GLOBAL VARIABLES LIKE 'binlog_format';
SHOW GLOBAL VARIABLES LIKE 'binlog_row_value_options'
SHOW SESSION STATUS LIKE 'Ssl_version'
SHOW VARIABLES LIKE 'binlog_row_image'
SHOW VARIABLES LIKE 'enforce_gtid_consistency'
SHOW VARIABLES LIKE 'log_bin'
SHOW VARIABLES LIKE 'log_slave_updates'
show variables like 'server_id'
-- mysql
SELECT GTID_SUBTRACT('819edbbb-0cd1-11f2-9eb6-02fc00000001:1-29,81c4d262-0cd1-11f2-ba6d-02fc00000001:1-12', '819edbbb-0cd1-11f2-9eb6-02fc00000001:1-25')
-- mariadb
SELECT BINLOG_GTID_POS('mysql-bin.000001', 4)
SET STATEMENT max_statement_time=600 FOR SHOW BINARY LOGS
SET STATEMENT max_statement_time=600 FOR SHOW MASTER STATUS
SET STATEMENT max_statement_time=600 FOR SHOW GLOBAL VARIABLES LIKE 'GTID_BINLOG_POS'
