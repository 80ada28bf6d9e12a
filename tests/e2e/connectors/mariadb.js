// The npm package mariadb against a node: node mariadb.js PORT
import assert from 'node:assert';
import * as mariadb from 'mariadb';

for (const more of [{}, { compress: true }, { ssl: { rejectUnauthorized: false } }, { multipleStatements: true }]) {
  const db = await mariadb.createConnection({ host: '127.0.0.1', port: Number(process.argv[2]), user: 'tool', password: 'secret', allowPublicKeyRetrieval: true, ...more });
  assert.equal((await db.query('SELECT ? AS a', ["it's"]))[0].a, "it's");
  const [row] = await db.execute('SELECT ? AS a, ? + 1 AS b', ["it's", 41]);
  assert.equal(row.a, "it's");
  assert.equal(Number(row.b), 42);
  assert.equal((await db.execute('SHOW VARIABLES LIKE ?', ['log_bin']))[0].Value, 'ON');
  if (more.multipleStatements) {
    const [one, two] = await db.query('SELECT 1 AS n; SELECT 2 AS n');
    assert.equal(Number(one[0].n) + Number(two[0].n), 3);
  }
  await db.end();
}
console.log('well');
