package vclock

import (
	"crypto/rand"
	"encoding/base32"
)

// actorAlphabet is RFC 4648 base32 in lowercase, without padding.
var actorAlphabet = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NewActor returns a unique actor ID made of name, "~" and 64 random bits in base32, such as
// "cart-1~c6xjrkm5tmvyq". For the ID to be encodable, name must be at most 1010 bytes.
//
// An actor must never reuse a counter value. A server that persists its clock can keep its ID
// across restarts, but one that may have lost any of that state needs a new ID, even if a backup
// restores the old one. Riak calls this an actor epoch. A process restored from a VM or container
// snapshot also needs a new ID, so call NewActor after the restore.
func NewActor(name string) string {
	var random [8]byte
	rand.Read(random[:]) // never fails, as of Go 1.24
	return name + "~" + actorAlphabet.EncodeToString(random[:])
}
