package httpquorum

import "net/http"

// ReencodeRows parses the rows in an anti-entropy reply, and encodes them again.
func ReencodeRows(reply []byte) (again []byte, err error) {
	rows, err := parseRows(reply, maxRows)
	for _, row := range rows {
		again = appendField(appendField(again, row.key), row.value)
	}
	return again, err
}

// WriteProven responds to r with any body and a valid proof.
func WriteProven(w http.ResponseWriter, r *http.Request, body []byte) {
	q := r.URL.Query()
	id := callID{node: q.Get("owner"), method: r.Method, owner: q.Get("owner"), key: q.Get("key"), nonce: q.Get("nonce")}
	w.Header().Set(proofHeader, id.proof(http.StatusOK, body))
	_, _ = w.Write(body)
}

// LockedRows returns the number of row locks that s keeps in memory.
func LockedRows(s *IndexedStore) int {
	s.locks.mu.Lock()
	defer s.locks.mu.Unlock()
	return len(s.locks.inUse)
}
