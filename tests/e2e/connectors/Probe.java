/* MariaDB Connector/J against a node: java -cp JAR Probe.java PORT */
import module java.sql;

String all(ResultSet rows) throws SQLException {
    StringBuilder text = new StringBuilder();
    while (rows.next()) {
        for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) {
            text.append(i > 1 ? "," : "").append(rows.getObject(i));
        }
        text.append(";");
    }
    return text.toString();
}

void is(Object got, Object wanted) {
    if (!String.valueOf(got).equals(wanted)) {
        throw new AssertionError("got " + got + ", wanted " + wanted);
    }
}

void main(String[] args) throws Exception {
    for (String options : List.of("disable", "disable&useServerPrepStmts=true", "disable&allowMultiQueries=true", "trust")) {
        try (Connection db = DriverManager.getConnection("jdbc:mariadb://127.0.0.1:" + args[0] + "/?sslMode=" + options, "tool", "secret")) {
            PreparedStatement question = db.prepareStatement("SELECT ? AS a, ? + 1");
            question.setString(1, "it's");
            question.setLong(2, 41);
            is(all(question.executeQuery()), "it's,42;");
            question = db.prepareStatement("SHOW VARIABLES LIKE ?");
            question.setString(1, "log_bin");
            is(all(question.executeQuery()), "log_bin,ON;");
            db.setAutoCommit(false);
            db.commit();
            is(db.isValid(5), "true");
        }
    }
    IO.println("well");
}
