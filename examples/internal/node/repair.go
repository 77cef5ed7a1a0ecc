package node

// Shows distkit/merkle and distkit/ring together: two nodes find the keys of which their
// copies differ, and exchange only those.

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
)

// repairCounts counts the repairs that a node began, see wire.RepairStats.
type repairCounts struct {
	sessions, failed, hashBytes, copies, copyBytes atomic.Uint64
}

var errBusy = errors.New("this node is busy with another repair, retry later")

// busy reports whether the session failed because one of the two nodes was in a session with a
// third node.
func busy(err error) bool {
	return errors.Is(err, errBusy) || wire.Status(err) == http.StatusConflict
}

// underWay is a number of differences that is normal while clients write, because writes
// reach the copies at different times.
const underWay = 100

// repairLoop compares this node's copies with another node's in each interval. It
// takes the nodes in turn, and stays with one as long as more than underWay copies differ.
func (n *Node) repairLoop(ctx context.Context) {
	rng := n.platform.Rand(n.name + " repair")
	var turn []string      // the peers that are left in this round
	failed := ""           // the node with which the last session failed for the first time
	wait := 4 * n.Interval // at first, long enough for a node that was down to hear from the others
	for n.rest(ctx, wait) {
		if n.epochs.get().stale() {
			continue
		}
		wait = n.RepairEvery
		if len(turn) == 0 {
			turn = n.repairPeers()
			rng.Shuffle(len(turn), func(i, j int) { turn[i], turn[j] = turn[j], turn[i] })
		}
		if len(turn) == 0 {
			continue
		}

		peer := turn[0]
		turn = turn[1:]
		found, err := n.repairWith(ctx, peer)
		switch {
		case err == nil && found > underWay:
			turn = append([]string{peer}, turn...)
			wait = n.Interval
		case err == nil || busy(err) || refusedAsStale(err) || wire.Unsent(err) || ctx.Err() != nil:
		// There is nothing to report.
		case peer != failed:
			// The peer may just be stopping or starting, so it gets a second try.
			failed = peer
			turn = append([]string{peer}, turn...)
			continue
		default:
			// The next round finds the same differences. It comes after the usual time,
			// because a full disk stays full for a while.
			n.repairFailed(peer, err)
		}
		failed = ""
	}
}

// repairPeers returns the nodes that seem to be up and own some of the same keys.
func (n *Node) repairPeers() []string {
	return slices.DeleteFunc(n.upOthers(), func(name string) bool { return len(sharedRanges(n.rings(), n.name, name, n.N)) == 0 })
}

// sharedRanges returns the ranges in which both nodes are among the n owners. During a change, each
// of them may be an owner in either ring.
func sharedRanges(rings []*ring.Ring, a, b string, n int) []ring.Range {
	shared := slices.Collect(rings[0].SharedRanges(a, b, n))
	for m := range moves(rings, n) {
		if owners := slices.Concat(m.From, m.To); slices.Contains(owners, a) && slices.Contains(owners, b) {
			shared = append(shared, m.Range)
		}
	}
	return shared
}

func (n *Node) repairFailed(peer string, err error) {
	n.repairs.failed.Add(1)
	log.Printf("%s: repair with %s failed: %v", n.name, peer, err)
}

// repairWith runs one session with peer. After it both nodes have equal copies of all keys
// that they both own, except for writes that came meanwhile. It returns the number of
// positions that differed.
func (n *Node) repairWith(ctx context.Context, peer string) (found int, err error) {
	return n.compare(ctx, peer, func(diffs []merkle.Diff) error { return n.heal(ctx, peer, diffs) })
}

// sessionRetries is the number of sessions with one node that may fail before persist gives up.
const sessionRetries = 3

// persist repeats a session that must succeed. It waits for nodes that are busy or catching up.
func (n *Node) persist(ctx context.Context, session func() (int, error)) (found int, err error) {
	for failed := 0; ; {
		found, err = session()
		if !busy(err) && !refusedAsStale(err) {
			failed++
		}
		if err == nil || failed > sessionRetries || !n.rest(ctx, usualInterval/2) {
			return found, err
		}
	}
}

// compare finds the positions at which the copies of peer differ, and calls heal for them.
func (n *Node) compare(ctx context.Context, peer string, heal func([]merkle.Diff) error) (found int, err error) {
	if !n.repairing.take(n.name, time.Hour) {
		return 0, errBusy
	}
	defer n.repairing.end(n.name)
	session, err := n.rows.snapshot().Initiate(merkle.WithRanges(sharedRanges(n.rings(), n.name, peer, n.N)...))
	if err != nil {
		return 0, err
	}
	n.repairs.sessions.Add(1)
	head := storage.AppendBytes(nil, n.name)
	defer func() { // if this message is lost, the lease expires
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseTime)
		defer cancel()
		_, _ = n.call(ctx, peer, "/i/done", head)
	}()

	var answer []byte
	for done := false; !done; {
		var question []byte
		if question, done, err = session.Next(slices.Clone(head), answer); err != nil {
			return found, err
		}
		if len(question) > len(head) {
			if answer, err = n.call(ctx, peer, "/i/merkle", question); err != nil {
				return found, err
			}
			n.repairs.hashBytes.Add(uint64(len(question) + len(answer)))
		}
		diffs := slices.Collect(session.Diffs())
		found += len(diffs)
		if err := heal(diffs); err != nil {
			return found, err
		}
	}
	return found, nil
}

// split returns the positions at which only this node has a copy, and the others.
func split(diffs []merkle.Diff) (local, remote []uint64) {
	for _, d := range diffs {
		if d.HasRemote {
			remote = append(remote, d.Hash)
		} else {
			local = append(local, d.Hash)
		}
	}
	return local, remote
}

// heal fetches peer's copies at these positions, merges them, and sends peer the copies that
// it lacks.
func (n *Node) heal(ctx context.Context, peer string, diffs []merkle.Diff) error {
	local, remote := split(diffs)
	keys := n.rows.at(local...)
	if err := n.fetchRows(ctx, peer, remote, func(_ []uint64, theirs copySet, epoch uint64) error {
		ahead, err := n.mergeAll(theirs, epoch)
		keys = append(keys, ahead...)
		return err
	}); err != nil {
		return err
	}

	for len(keys) > 0 {
		epoch := n.epochs.get().folder
		list, taken, err := n.listCopies(keys)
		if err == nil {
			n.repairs.copies.Add(uint64(taken))
			n.repairs.copyBytes.Add(uint64(len(list)))
			_, _, err = n.exchange(ctx, peer, "/i/push", epoch, list)
		}
		if wire.Status(err) == http.StatusRequestEntityTooLarge {
			n.repairFailed(peer, err) // the peer cannot store one copy; go on with the others
		} else if err != nil {
			return err
		}
		keys = keys[taken:]
	}
	return nil
}

// fetchRows fetches peer's copies at these positions, and calls use for each answer.
func (n *Node) fetchRows(ctx context.Context, peer string, positions []uint64, use func(answered []uint64, theirs copySet, epoch uint64) error) error {
	ask := 64 // positions in a question; adapted to the number that fits into an answer
	for len(positions) > 0 {
		asked := positions[:min(ask, len(positions))]
		answer, epoch, err := n.exchange(ctx, peer, "/i/rows", 0, must(binary.Append(nil, binary.LittleEndian, asked)))
		if err != nil {
			return err
		}
		m := storage.NewReader(answer)
		answered := m.Number()
		theirs, err := readCopies(m)
		if err != nil || answered == 0 || answered > uint64(len(asked)) {
			return cmp.Or(err, storage.ErrMalformed)
		}
		n.repairs.hashBytes.Add(uint64(8 * len(asked)))
		n.repairs.copyBytes.Add(uint64(len(answer)))
		n.repairs.copies.Add(uint64(len(theirs)))
		if err := use(asked[:answered], theirs, epoch); err != nil {
			return err
		}
		ask = 2 * int(answered)
		positions = positions[answered:]
	}
	return nil
}

// serveMerkle responds to the Merkle tree queries from repairWith. Each message is self-contained.
func (n *Node) serveMerkle(r *request) ([]byte, error) {
	m := r.fields()
	peer := m.Text()
	if m.Err != nil {
		return nil, m.Err
	}
	if !n.knows(peer) {
		return nil, badRequest{fmt.Errorf("%q is not a member, and %s knows of no change that adds it: it has restarted, or the change has ended", peer, n.name)}
	}
	if !n.repairing.take(peer, leaseTime) {
		return nil, errBusy
	}
	session, err := n.rows.snapshot().Respond(merkle.WithRanges(sharedRanges(n.rings(), n.name, peer, n.N)...))
	if err != nil {
		return nil, err
	}
	answer, _, err := session.Next(nil, m.Rest())
	if err != nil {
		return nil, badRequest{err}
	}
	return answer, nil
}

// serveDone ends the lease that a peer has on this node.
func (n *Node) serveDone(r *request) ([]byte, error) {
	m := r.fields()
	n.repairing.end(m.Text())
	return nil, m.Err
}

// serveRows receives positions. It answers with the number of them that fit into the answer,
// and with the copies there.
func (n *Node) serveRows(r *request) ([]byte, error) {
	positions := make([]uint64, (len(r.body)+7)/8)
	if _, err := binary.Decode(r.body, binary.LittleEndian, positions); err != nil {
		return nil, storage.ErrMalformed
	}
	keys := n.rows.at(positions...)
	list, taken, err := n.listCopies(keys)
	answered := len(positions)
	if taken < len(keys) {
		answered = slices.Index(positions, distkit.HashString(keys[taken]))
	}
	return append(binary.AppendUvarint(nil, uint64(answered)), list...), err
}

// servePush merges the copies that a peer has found this node to lack.
func (n *Node) servePush(r *request) ([]byte, error) {
	theirs, err := readCopies(r.fields())
	if err == nil {
		_, err = n.mergeAll(theirs, n.epochOf(r.Header, r.Header.Get(wire.HeaderFrom)))
	}
	return nil, err
}
