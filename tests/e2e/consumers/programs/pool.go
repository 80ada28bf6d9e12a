// An application with go-sql-driver and the pool of database/sql: pool PORT RATE FIRST_ID
// It behaves and prints like connectors/pool.js.
package main

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"github.com/go-sql-driver/mysql"
)

func now() float64 {
	const monotonic = 1
	var t syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, monotonic, uintptr(unsafe.Pointer(&t)), 0)
	return float64(t.Nano()) / 1e9
}

func commit(pool *sql.DB, id int) error {
	transaction, err := pool.Begin()
	if err != nil {
		return err
	}
	defer transaction.Rollback()
	if _, err = transaction.Exec("INSERT INTO hf_load.commits VALUES (?, 0, '')", id); err != nil {
		return err
	}
	if _, err = transaction.Exec("UPDATE hf_load.commits SET filler = 'pool' WHERE id = ?", id); err != nil {
		return err
	}
	return transaction.Commit()
}

func main() {
	mysql.SetLogger(&mysql.NopLogger{})
	pool, _ := sql.Open("mysql", "app:secret@tcp(127.0.0.1:"+os.Args[1]+")/")
	pool.SetMaxOpenConns(10)
	pool.SetMaxIdleConns(10)
	rate, _ := strconv.ParseFloat(os.Args[2], 64)
	for id, _ := strconv.Atoi(os.Args[3]); ; id++ {
		go func() {
			began, outcome := now(), "ok"
			if err := commit(pool, id); err != nil {
				outcome = strings.Join(strings.Fields(err.Error()), "_")
			}
			fmt.Printf("%d %f %f %s\n", id, began, now(), outcome)
		}()
		time.Sleep(time.Duration(rand.ExpFloat64() / rate * float64(time.Second)))
	}
}
