package jsoncodec

import (
	"database/sql"
	"encoding/json"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// account has both JSON methods, which pass its fields to encoding/json.
type account struct {
	*Scope
	Name     string
	Tags     []string `json:",omitempty"`
	Owner    *account
	Extra    any
	TenantID int       `json:"-"`
	Banned   bool      `json:"-"`
	Deleted  time.Time `json:"-"`
	Roles    []string  `json:"-"`
	session  *Scope    // a handle, which the marshaler omits on purpose
}

// Scope has no encoded fields, so an embedded pointer to it decodes as nil.
type Scope struct {
	Region string `json:"-"`
}

type plainAccount account

func (a account) MarshalJSON() ([]byte, error) { return json.Marshal(plainAccount(a)) }

func (a *account) UnmarshalJSON(data []byte) error {
	a.Roles = []string{}
	return json.Unmarshal(data, (*plainAccount)(a))
}

// box is a wrapper such as an optional value. Its marshaler has a pointer receiver.
type box[T any] struct{ value T }

func (b *box[T]) MarshalJSON() ([]byte, error)    { return json.Marshal(&b.value) }
func (b *box[T]) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &b.value) }

// label has text methods instead of JSON methods.
type label struct {
	Text     string
	TenantID int `json:"-"`
}

func (l label) MarshalText() ([]byte, error) { return []byte(l.Text), nil }

func (l *label) UnmarshalText(text []byte) error {
	l.Text = string(text)
	return nil
}

func TestMarshalerOmitsSkippedField(t *testing.T) {
	type (
		Exported       = account
		embedsExported struct{ Exported }
		embedsValue    struct{ label }
		embedsPointer  struct{ *lenient }
		nested         struct{ Account account }
	)
	row, scope := account{TenantID: 7}, Scope{"eu"}
	for want, err := range map[string]error{
		"value.TenantID of a jsoncodec.account":   encodeError(account{TenantID: 7, Banned: true}),
		"value.Banned of a *jsoncodec.account":    encodeError(&account{Banned: true}),
		"value.Roles":                             encodeError(account{Roles: []string{"admin"}}),
		"value.TenantID of a jsoncodec.label":     encodeError(label{"a", 7}),
		"value[1].Deleted":                        encodeError([]*account{{}, {Deleted: time.Now()}}),
		"value[...].TenantID":                     encodeError(map[int]account{1: row}),
		"value.Account.TenantID":                  encodeError(nested{row}),
		"value.Exported.TenantID":                 encodeError(embedsExported{row}),
		"value.label.TenantID":                    encodeError(embedsValue{label{"a", 7}}),
		"value.lenient.TenantID":                  encodeError(embedsPointer{&lenient{7}}),
		"value.Scope.Region":                      encodeError(account{Scope: &scope}),
		"value.Owner.TenantID":                    encodeError(account{Owner: &row}),
		"value.Extra.Region":                      encodeError(account{Extra: &scope}),
		"value.Extra[0].Region":                   encodeError(account{Extra: []Scope{scope}}),
		"value.Extra[...].Region":                 encodeError(account{Extra: map[string]any{"a": scope}}),
		"value.value.Region":                      encodeError(box[Scope]{scope}),
		"value.value[0].Region":                   encodeError(box[[1]Scope]{[1]Scope{scope}}),
		"value.value[1].Region":                   encodeError(box[[]*Scope]{[]*Scope{nil, &scope}}),
		"value.value[...].Region":                 encodeError(box[map[string]Scope]{map[string]Scope{"a": scope}}),
		"value.TenantID of a *jsoncodec.treeNode": encodeError(newTree(7)),
	} {
		assert.ErrorContains(t, err, want, want)
	}
}

// lenient's methods accept a nil receiver, so they can be promoted through an embedded pointer.
type lenient struct {
	TenantID int `json:"-"`
}

func (*lenient) MarshalText() ([]byte, error) { return nil, nil }
func (*lenient) UnmarshalText([]byte) error   { return nil }

// treeNode has cycles through a pointer, a slice and a map, which its unmarshaler restores.
type treeNode struct {
	Root     *treeNode
	Siblings []treeNode
	Index    map[int]any
	TenantID int `json:"-"`
}

func newTree(tenantID int) *treeNode {
	n := &treeNode{TenantID: tenantID}
	n.link()
	return n
}

func (n *treeNode) link() {
	n.Root = &treeNode{}
	n.Root.Root = n.Root
	n.Siblings = make([]treeNode, 1)
	n.Siblings[0].Siblings = n.Siblings
	n.Index = map[int]any{}
	n.Index[0] = n.Index
}

func (*treeNode) MarshalText() ([]byte, error) { return nil, nil }

func (n *treeNode) UnmarshalText([]byte) error {
	n.link()
	return nil
}

// event's methods encode Time in their own format, and keep the JSON that they decode.
type event struct {
	Time time.Time `json:"-"`
	Raw  string    `json:"-"`
}

func (e event) MarshalJSON() ([]byte, error) { return json.Marshal(e.Time.Unix()) }

func (e *event) UnmarshalJSON(data []byte) error {
	var seconds int64
	err := json.Unmarshal(data, &seconds)
	*e = event{time.Unix(seconds, 0), string(data)}
	return err
}

// link's round trip clears a RawPath that is not escaped.
type link url.URL

func (l *link) MarshalText() ([]byte, error)    { return (*url.URL)(l).MarshalBinary() }
func (l *link) UnmarshalText(text []byte) error { return (*url.URL)(l).UnmarshalBinary(text) }

func TestMarshalerPreservesValue(t *testing.T) {
	type ordinary struct {
		Time    time.Time
		Int     *big.Int
		Rat     *big.Rat
		Prefix  netip.Prefix
		IP      net.IP
		Link    *link
		Deleted sql.NullTime
		Note    sql.Null[string]
		Raw     json.RawMessage
		Pattern *regexp.Regexp
		Level   slog.Level
		ID      box[[16]byte]
	}
	now := time.Now()
	values := ordinary{
		Time:    now.In(time.FixedZone("CET", 3600)),
		Int:     big.NewInt(-7),
		Rat:     big.NewRat(4, 2),
		Prefix:  netip.MustParsePrefix("2001:db8::/32"),
		IP:      net.IP{192, 0, 2, 1},
		Link:    &link{Path: "/my file", RawPath: "/my file"},
		Deleted: sql.NullTime{Time: now, Valid: true},
		Note:    sql.Null[string]{V: "a", Valid: true},
		Raw:     []byte(`{ "a": 1 }`),
		Pattern: regexp.MustCompile("a+"),
		Level:   slog.LevelWarn,
		ID:      box[[16]byte]{[16]byte{1}},
	}
	for name, err := range map[string]error{
		"ordinary values":           encodeError(values),
		"ordinary values in a box":  encodeError(box[ordinary]{values}),
		"zero skipped fields":       encodeError(account{Scope: &Scope{}, Tags: []string{}, Owner: &account{Name: "b"}}),
		"a type change":             encodeError(account{Extra: []any{1, now, nil, Scope{}}}),
		"an unexported handle":      encodeError(account{session: &Scope{"eu"}}),
		"an encoded skipped field":  encodeError(event{Time: now}),
		"encoded fields in a slice": encodeError(box[[]*event]{[]*event{{Time: now}, nil}}),
		"encoded fields in a map":   encodeError(box[map[int]event]{map[int]event{1: {Time: now}}}),
		"cycles":                    encodeError(newTree(0)),
	} {
		assert.NoError(t, err, name)
	}
}
