package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/vclock/hlc"
)

// A row is a big-endian timestamp, a kind and a value, so comparing rows as bytes orders them by time,
// and breaks ties the same way on every node.
const (
	timestampSize = 8
	headerSize    = timestampSize + 1

	kindValue     = 'v'
	kindTombstone = 'x'
)

func newRow(at hlc.Timestamp, kind byte, value []byte) []byte {
	row := binary.BigEndian.AppendUint64(nil, uint64(at))
	row = append(row, kind)
	return append(row, value...)
}

func isTombstone(row []byte) bool { return row[timestampSize] == kindTombstone }

func newer(a, b []byte) []byte {
	if bytes.Compare(b, a) > 0 {
		return b
	}
	return a
}

// merge is newer for a replica, which also keeps invalid rows off its disk.
func (n *node) merge(stored, incoming []byte) ([]byte, error) {
	if len(incoming) < headerSize {
		return nil, quorum.Permanent(errors.New("the row is too short"))
	}
	n.observe(incoming)
	return newer(stored, incoming), nil
}

// observe makes this node's later writes win over row, even if its wall clock is slightly behind the writer's.
// A row from too far ahead is still kept, because rejecting it would stall repair.
func (n *node) observe(row []byte) {
	if row == nil {
		return
	}
	_, err := n.clock.Observe(hlc.Timestamp(binary.BigEndian.Uint64(row)))
	if minute := time.Now().Unix() / 60; err != nil && n.skewLogged.Swap(minute) != minute {
		log.Printf("synchronize the hosts' clocks: %v", err)
	}
}
