// Checks with Porcupine whether a history of reads and writes of one register is linearizable.
//
// It reads a JSON array of operations from its standard input, and prints Ok, Illegal or Unknown.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Value, Began, Ended int64
	Writes              bool
}

func main() {
	var operations []operation
	if err := json.NewDecoder(os.Stdin).Decode(&operations); err != nil {
		log.Fatal(err)
	}
	var history []porcupine.Operation
	for _, each := range operations {
		history = append(history, porcupine.Operation{Input: each, Call: each.Began, Return: each.Ended})
	}
	register := porcupine.Model{
		Init: func() any { return int64(0) },
		Step: func(content, input, _ any) (bool, any) {
			each := input.(operation)
			return each.Writes || each.Value == content.(int64), each.Value
		},
	}
	fmt.Println(porcupine.CheckOperationsTimeout(register, history, time.Minute))
}
