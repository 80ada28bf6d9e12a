// Mixes prepared statements for the node and for the server on one connection: node relayed.js PORT
import assert from "node:assert";
import mysql from "mysql2/promise";

for (const compress of [false, true]) {
    const db = await mysql.createConnection({host: "127.0.0.1", port: Number(process.argv[2]), user: "debezium",
                                             password: "secret", compress});
    for (let id = 1; id < 4; id++) {
        const [rows] = await db.execute("SELECT name FROM inventory.customers WHERE id = ?", [id]);
        assert.deepStrictEqual(rows, [{name: `Zoë ${id}`}]);
        const [variables] = await db.execute("SHOW VARIABLES LIKE ?", ["holdfast_node_id"]);
        assert.strictEqual(variables.length, 1);
    }
    db.unprepare("SELECT name FROM inventory.customers WHERE id = ?");
    const [rows] = await db.query("SELECT REPEAT('x', 100000) FROM inventory.customers");
    assert.strictEqual(rows.length, 100);
    await db.ping();
    await db.end();
}
