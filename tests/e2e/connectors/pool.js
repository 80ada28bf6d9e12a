// An application with a connection pool: node pool.js PORT RATE FIRST_ID [DATABASE].
// If QUERY_TIMEOUT_MS is set, it ends a transaction that takes so long with KILL QUERY, as Connector/J does.
// It starts RATE transactions a second, or as many as it can if RATE is 0, and never retries one.
// For each it prints a line: the id of its row, when it began and ended (CLOCK_MONOTONIC), and "ok" or the error.
import mysql from "mysql2/promise";

const [port, rate, firstId] = process.argv.slice(2).map(Number);
const database = process.argv[5] || "hf_load";
const SIZE = 10;
const login = {host: "127.0.0.1", port, user: "app", password: "secret", database, allowPublicKeyRetrieval: true};
const pool = mysql.createPool({...login, connectionLimit: SIZE});
const timeout = Number(process.env.QUERY_TIMEOUT_MS);
const now = () => Number(process.hrtime.bigint()) / 1e9;
let nextId = firstId;

async function killQuery(threadId) {
    const connection = await mysql.createConnection(login);
    connection.on("error", () => {});
    await connection.query("KILL QUERY ?", [threadId]).finally(() => connection.destroy());
}

async function commit() {
    const id = nextId++, began = now();
    let outcome = "ok", connection, timer;
    try {
        connection = await pool.getConnection();
        timer = timeout && setTimeout(() => killQuery(connection.threadId).catch(() => {}), timeout);
        await connection.beginTransaction();
        await connection.query("INSERT INTO commits VALUES (?, 0, '')", [id]);
        await connection.query("UPDATE commits SET filler = 'pool' WHERE id = ?", [id]);
        await connection.commit();
    } catch (error) {
        outcome = error.code || error.message.replace(/\s/g, "_");
        await connection?.rollback().catch(() => {});
    }
    clearTimeout(timer);
    connection?.release();
    console.log(id, began, now(), outcome);
}

// Transactions arrive at random times. With a fixed interval, a test that waits for a commit would always begin its
// switchover at the same point between two of them.
function arrive(at) {
    commit();
    at -= Math.log(1 - Math.random()) / rate;
    setTimeout(arrive, (at - now()) * 1000, at);
}

if (rate) {
    arrive(now());
} else {
    for (let i = 0; i < SIZE; i++) {
        (async () => { for (;;) await commit(); })();
    }
}
