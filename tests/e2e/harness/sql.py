"""SQL sessions, with a database server or with a node."""

import socket

import pymysql
from pymysql.constants import CLIENT

SqlError = pymysql.MySQLError  # args[0] is the error number


class SqlConnection(pymysql.Connection):
    """A connection of PyMySQL that does only what the test asks for."""

    def __init__(self, **options):
        """PyMySQL prefers TLS. That would cost 30 ms for each connection, and leave logins without TLS untested."""
        super().__init__(ssl_disabled=not options.get("ssl"), **options)

    def set_character_set(self, *_):
        """The handshake has chosen the character set. SET NAMES would change the collation, and add a statement."""

    def close(self):
        """PyMySQL would wait for another thread that is reading, although its statement may never end."""
        self._rfile = None
        super().close()


class Session:
    """One connection. `text` may hold several statements; the result is that of the last one with rows."""

    def __init__(self, translate=str, timeout=120, **options):
        self.translate = translate
        self.connection = SqlConnection(
            autocommit=None,
            client_flag=CLIENT.MULTI_STATEMENTS,
            connect_timeout=timeout,
            read_timeout=timeout,
            **options,
        )
        self.columns = []

    def sql(self, text):
        """Returns the rows as tuples."""
        rows = []
        cursor = self.connection.cursor()
        cursor.execute(self.translate(text))
        while True:
            if cursor.description:
                self.columns = [column[0] for column in cursor.description]
                rows = list(cursor.fetchall())
            if not cursor.nextset():
                return rows

    def rows(self, text):
        """Returns the rows as dictionaries."""
        return [dict(zip(self.columns, row)) for row in self.sql(text)]

    def value(self, text):
        """Returns the first column of the first row, or None."""
        rows = self.sql(text)
        return rows[0][0] if rows else None

    def interrupt(self):
        """Makes a statement fail that another thread is waiting for."""
        try:
            self.connection._sock.shutdown(socket.SHUT_RDWR)
        except AttributeError, OSError:  # it is closed already
            pass

    def close(self):
        if self.connection.open:
            self.connection.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class SqlEndpoint:
    """The base of Server and Node. Each call is a session of its own, as root on the socket."""

    def translate(self, text):
        return text

    def connect(self, user="root", **options):
        return Session(self.translate, unix_socket=str(self.socket), user=user, **options)

    def sql(self, text, **options):
        with self.connect(**options) as session:
            return session.sql(text)

    def rows(self, text, **options):
        with self.connect(**options) as session:
            return session.rows(text)

    def value(self, text, **options):
        with self.connect(**options) as session:
            return session.value(text)
