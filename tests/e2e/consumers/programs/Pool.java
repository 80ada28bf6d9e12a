// An application with HikariCP at its defaults: java Pool.java DRIVER PORT RATE FIRST_ID
// It behaves and prints like connectors/pool.js. DRIVER is mysql or mariadb.
import module java.sql;
import com.zaxxer.hikari.HikariDataSource;

void commit(HikariDataSource pool, long id) {
    long began = System.nanoTime();
    String outcome = "ok";
    try (Connection connection = pool.getConnection()) {
        connection.setAutoCommit(false);
        connection.createStatement().execute("INSERT INTO hf_load.commits VALUES (" + id + ", 0, '')");
        connection.createStatement().execute("UPDATE hf_load.commits SET filler = 'pool' WHERE id = " + id);
        connection.commit();
    } catch (SQLException error) {
        outcome = error.getSQLState() + "/" + error.getErrorCode();
    }
    IO.println(id + " " + began / 1e9 + " " + System.nanoTime() / 1e9 + " " + outcome);
}

void main(String[] arguments) throws Exception {
    HikariDataSource pool = new HikariDataSource();
    pool.setJdbcUrl("jdbc:" + arguments[0] + "://127.0.0.1:" + arguments[1] + "/?allowPublicKeyRetrieval=true");
    if (arguments[0].equals("mariadb")) {
        // Since version 4.0, this driver demands a certificate that it can verify. The test servers have none.
        pool.addDataSourceProperty("sslMode", "disable");
    }
    pool.setUsername("app");
    pool.setPassword("secret");
    pool.getConnection().close();
    ExecutorService threads = Executors.newCachedThreadPool();
    for (long next = Long.parseLong(arguments[3]);; next++) {
        long id = next;
        threads.execute(() -> commit(pool, id));
        Thread.sleep((long)(-1000 * Math.log(1 - Math.random()) / Double.parseDouble(arguments[2])));
    }
}
