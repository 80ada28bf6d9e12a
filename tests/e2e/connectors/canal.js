// canal of go-mysql, in the npm package @solashi/go-mysql-binlog-node: node canal.js PORT
// Prints the rows that are inserted into inventory.orders from now on, as JSON; ends after the one with id 0. Says "ready" first.
import loaded from '@solashi/go-mysql-binlog-node';
const MysqlBinlog = loaded.default || loaded;
const fail = (e) => { console.error(e); process.exit(1); };
setTimeout(() => fail('no row with id 0 came in time'), 30000).unref();
const reader = await MysqlBinlog.create({ hostname: '127.0.0.1', port: Number(process.argv[2]), username: 'debezium', password: 'secret', tableRegexes: ['inventory.orders'] });
reader.on('error', fail);
reader.on('event', (event) => {
  for (const row of event.insert || []) {
    console.log(JSON.stringify(row));
    if (row.id === 0) process.exit(0);
  }
});
console.log('ready');
