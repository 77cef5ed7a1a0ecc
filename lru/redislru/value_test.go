package redislru

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A failover on a node that does not own the log leaves the epoch unchanged, so only the
// replication ID invalidates that node's values.
func TestReplIDMismatchIsMiss(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k")
	get(t, open(t, server.client(), db, withL2), "k")
	waitForL2(t, server.admin, "k")
	parts := strings.SplitN(server.do("GET", "redislru:1:rows:k").(string), " ", 3)
	server.do("SET", "redislru:1:rows:k", parts[0]+" 8a3f "+parts[2])
	db.rows.Store("k", "new")
	assert.Equal(t, "new", get(t, open(t, server.client(), db, withL2), "k"))
}
