// A job of change data capture: node changes.js PACKAGE PORT START
// START is JSON: {"gtidSet": ...} or {"filename": ..., "position": ...}. Prints a line of JSON for each transaction:
// its rows, and the START with which to go on after it.
const [, , name, port, startText] = process.argv;
const { default: ZongJi } = await import(name);
const start = JSON.parse(startText);
const reader = new ZongJi({ host: '127.0.0.1', port: Number(port), user: 'cdc', password: 'secret' });
let rows = [], filename = start.filename;
reader.on('error', (error) => { console.error(error); process.exit(1); });
reader.on('binlog', (event) => {
  const kind = event.getEventName();
  if (kind === 'rotate') {
    filename = event.binlogName;
  } else if (kind === 'writerows') {
    const table = event.tableMap[event.tableId];
    rows.push(...event.rows.map((row) => [`${table.parentSchema}.${table.tableName}`, row.id]));
  } else if (kind === 'xid') {
    const next = 'gtidSet' in start ? { gtidSet: reader.gtidSet } : { filename, position: event.nextPosition };
    console.log(JSON.stringify({ rows, next }));
    rows = [];
  }
});
reader.start({ serverId: 4711 + process.pid, includeEvents: ['rotate', 'tablemap', 'writerows', 'xid'], ...start });
