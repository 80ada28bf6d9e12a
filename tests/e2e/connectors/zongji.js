// Readers of the binlog that ask the server for the columns of its tables: node zongji.js PACKAGE PORT FILE
// Prints the rows that are inserted into inventory.orders, as JSON; ends after the one with id 0.
const [, , name, port, filename] = process.argv;
const { default: ZongJi } = await import(name);
const reader = new ZongJi({ host: '127.0.0.1', port: Number(port), user: 'debezium', password: 'secret' });
const fail = (e) => { console.error(e); process.exit(1); };
setTimeout(() => fail('no row with id 0 came in time'), 30000).unref();
reader.on('error', fail);
reader.on('binlog', (event) => {
  if (event.getEventName() !== 'writerows' || event.tableMap[event.tableId].tableName !== 'orders') return;
  for (const row of event.rows) {
    console.log(JSON.stringify(row));
    if (row.id === 0) process.exit(0);
  }
});
reader.start({ serverId: 4711, filename, position: 4, includeEvents: ['rotate', 'tablemap', 'writerows'] });
