// The npm package mysql2 against a node: node mysql2.js PORT
import assert from 'node:assert';
import mysql from 'mysql2/promise';
const port = Number(process.argv[2]);
const how = { host: '127.0.0.1', port, user: 'tool', password: 'secret', connectTimeout: 10000 };
const wants = (errno, call) => assert.rejects(call, { errno });

for (const more of [{}, { ssl: { rejectUnauthorized: false } }, { database: 'shop' }, { charset: 'UTF8MB4_GENERAL_CI' }]) {
  const db = await mysql.createConnection({ ...how, ...more });
  const [one] = await db.query('SELECT 1 AS one');
  assert.equal(one[0].one, 1);
  await db.ping();
  await db.end();
}
const db = await mysql.createConnection(how);
const [logs] = await db.query('SHOW BINARY LOGS');
assert.strictEqual(logs[0].Log_name, 'mysql-bin.000001');
assert.strictEqual(typeof logs[0].File_size, 'number');
const [vars] = await db.query("SHOW VARIABLES LIKE 'server_id'");
assert.strictEqual(vars[0].Variable_name, 'server_id');
const [status] = await db.query('SHOW REPLICA STATUS');
assert.strictEqual(status.length, 1);
await wants(1193, () => db.query('SELECT @@no_such_variable'));
await wants(1064, () => db.query('FROBNICATE'));
const [prepared] = await db.execute('SELECT ? AS a, ? + 1 AS b', ["it's", 41]);
assert.equal(prepared[0].a, "it's");
assert.equal(prepared[0].b, 42);
await wants(1193, () => db.execute('SELECT @@no_such_variable'));
const [two] = await db.query('SELECT 2 AS two');
assert.equal(two[0].two, 2);
// Each example that HELP shows gives the same columns, rows and types as text and prepared.
const shape = async (ask, sql) => {
  try {
    const [rows] = await ask.call(db, sql);
    return JSON.stringify(rows.map((row) => Object.entries(row).map(([name, value]) => [name, value === null ? null : typeof value])));
  } catch (e) { return `error ${e.errno}`; }
};
const examples = (await db.query("HELP ''"))[0].map((row) => row.Example).filter((sql) => /^(SHOW|SELECT|HELP)/.test(sql));
assert(examples.length > 30);
for (const sql of examples) assert.equal(await shape(db.execute, sql), await shape(db.query, sql), sql);
await db.changeUser({ user: 'eye', password: 'secret' });
const [who] = await db.query('SELECT CURRENT_USER() AS who');
assert.match(who[0].who, /^eye@/);
await wants(1227, () => db.query('STOP REPLICA'));
await db.end();
const several = await mysql.createConnection({ ...how, compress: true, multipleStatements: true });
const [results] = await several.query('SELECT 1 AS n; DO 1; SELECT 2 AS n');
assert.equal(results[0][0].n + results[2][0].n, 3);
await several.end();
await wants(1045, () => mysql.createConnection({ ...how, password: 'wrong' }));
const pool = mysql.createPool({ ...how, connectionLimit: 20 });
await Promise.all(Array.from({ length: 200 }, (_, i) => pool.query(`SELECT ${i} AS n`).then(([r]) => assert.equal(r[0].n, i))));
await pool.end();
console.log('well');
