package expr

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxNodes is the maximum number of distinct nodes for Parse and Compile, because a Rule represents
// votes as bits in a uint64.
const maxNodes = 64

// Parse parses an expression with the following syntax:
//
//	a*b                        a and b
//	a + b                      a or b; * binds more tightly, and parentheses group
//	choose2(a, b*c, d)         at least 2 of the operands
//	majority(a, b, c)          more than half of the operands
//	weighted3(a=2, b=1, c=1)   nodes with a total weight of at least 3
//
// Node names may contain letters, digits and any of _ - . : / @. Quote other names as Go strings. A
// gate name that is not followed by a parenthesis is a node name. Spaces are ignored.
//
// Parse returns [ErrTooComplex] for more than 64 distinct nodes or 64 levels of nested gates or
// parentheses. Errors include the byte position where parsing stopped.
func Parse(s string) (Expr, error) {
	p := parser{in: s}
	g, err := p.any(0)
	if err == nil && p.skipSpace() {
		err = p.fail("want * or + or the end")
	}
	if err != nil {
		return Expr{}, err
	}
	e := Expr{g}
	if err := e.Err(); err != nil {
		return Expr{}, err
	}
	if n := len(e.Nodes()); n > maxNodes {
		return Expr{}, fmt.Errorf("%w: %d nodes, want at most %d", ErrTooComplex, n, maxNodes)
	}
	return e, nil
}

// String returns e in a form that round-trips through [Parse], or "" if e is invalid.
func (e Expr) String() string {
	if e.Err() != nil {
		return ""
	}
	var b strings.Builder
	e.root.print(&b)
	return b.String()
}

func (g *gate) print(b *strings.Builder) {
	switch {
	case len(g.operands) == 0:
		b.WriteString(quote(g.name))
	case g.isAll():
		g.list(b, "*", func(operand *gate) {
			if operand.isAny() {
				b.WriteByte('(')
				defer b.WriteByte(')')
			}
			operand.print(b)
		})
	case g.isAny():
		g.list(b, " + ", func(operand *gate) { operand.print(b) })
	case g.weights == nil:
		fmt.Fprintf(b, "choose%d(", g.need)
		g.list(b, ", ", func(operand *gate) { operand.print(b) })
		b.WriteByte(')')
	default:
		fmt.Fprintf(b, "weighted%d(", g.need)
		i := 0
		g.list(b, ", ", func(operand *gate) {
			fmt.Fprintf(b, "%s=%d", quote(operand.name), g.weights[i])
			i++
		})
		b.WriteByte(')')
	}
}

// list calls printOperand for each operand of g, writing sep between them.
func (g *gate) list(b *strings.Builder, sep string, printOperand func(*gate)) {
	for i, operand := range g.operands {
		if i > 0 {
			b.WriteString(sep)
		}
		printOperand(operand)
	}
}

func quote(name string) string {
	for _, r := range name {
		if !isNameRune(r) {
			return strconv.Quote(name)
		}
	}
	return name
}

func isNameRune(r rune) bool {
	return r != utf8.RuneError && (unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("_-.:/@", r))
}

// parser is a recursive descent parser for expressions. The depth parameter of its methods is the
// number of open parentheses.
type parser struct {
	in  string
	pos int // offset of the next unread byte
}

func (p *parser) any(depth int) (*gate, error) { return p.chain(depth, '+', (*parser).all) }
func (p *parser) all(depth int) (*gate, error) { return p.chain(depth, '*', (*parser).factor) }

// chain parses one or more operands separated by op, which is '*' or '+'.
func (p *parser) chain(depth int, op byte, parseOperand func(*parser, int) (*gate, error)) (*gate, error) {
	var operands []*gate
	for {
		operand, err := parseOperand(p, depth)
		if err != nil {
			return nil, err
		}
		operands = append(operands, operand)
		if !p.consume(op) {
			break
		}
	}
	if op == '*' {
		return threshold(len(operands), operands), nil
	}
	return threshold(1, operands), nil
}

// factor parses a node, a named gate or a parenthesized expression.
func (p *parser) factor(depth int) (*gate, error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("%w: more than %d open parentheses at byte %d", ErrTooComplex, maxDepth, p.pos)
	}
	if p.consume('(') {
		g, err := p.any(depth + 1)
		if err == nil && !p.consume(')') {
			err = p.fail("want )")
		}
		return g, err
	}
	start := p.pos
	name, quoted, err := p.name()
	if err != nil {
		return nil, err
	}
	if quoted || !p.consume('(') {
		return leaf(name), nil
	}
	g, err := p.gate(name, start, depth+1)
	if err != nil {
		return nil, err
	}
	return g, g.err
}

// gate parses a named gate's operands and closing parenthesis. start is the offset of the name, for
// error messages.
func (p *parser) gate(name string, start, depth int) (*gate, error) {
	word := strings.TrimRight(name, "0123456789")
	numbered := word != name
	need := 0
	if numbered {
		var err error
		if need, err = strconv.Atoi(name[len(word):]); err != nil {
			return nil, fmt.Errorf("expr: threshold in %.100q at byte %d is too large", name, start)
		}
	}
	if word == "weighted" && numbered {
		return p.weighted(need)
	}
	if known := word == "choose" && numbered || name == "majority"; !known {
		return nil, fmt.Errorf("expr: unknown gate %.100q at byte %d, want chooseK, majority or weightedK", name, start)
	}

	var operands []*gate
	for {
		operand, err := p.any(depth)
		if err != nil {
			return nil, err
		}
		operands = append(operands, operand)
		if p.consume(')') {
			break
		}
		if !p.consume(',') {
			return nil, p.fail("want , or )")
		}
	}
	if name == "majority" {
		need = len(operands)/2 + 1
	}
	return threshold(need, operands), nil
}

// weighted parses a weighted gate's node=weight pairs and closing parenthesis.
func (p *parser) weighted(need int) (*gate, error) {
	weights := make(map[string]int)
	for {
		p.skipSpace()
		at := p.pos
		name, _, err := p.name()
		if err != nil {
			return nil, err
		}
		if _, ok := weights[name]; ok {
			return nil, fmt.Errorf("expr: duplicate weight for %.100q at byte %d", name, at)
		}
		if !p.consume('=') {
			return nil, p.fail("want = and a weight")
		}
		number, quoted, err := p.name()
		if err != nil {
			return nil, err
		}
		weights[name], err = strconv.Atoi(number)
		if err != nil || quoted {
			return nil, fmt.Errorf("expr: weight of %.100q is %.100q, want a number", name, number)
		}
		if p.consume(')') {
			return Weighted(need, weights).root, nil
		}
		if !p.consume(',') {
			return nil, p.fail("want , or )")
		}
	}
}

// name parses a bare or quoted name.
func (p *parser) name() (name string, quoted bool, err error) {
	if !p.skipSpace() {
		return "", false, p.fail("want a node")
	}
	if p.in[p.pos] == '"' {
		text, err := strconv.QuotedPrefix(p.in[p.pos:])
		if err != nil {
			return "", true, p.fail("want a quoted name")
		}
		p.pos += len(text)
		if name, err = strconv.Unquote(text); err != nil || name == "" {
			return "", true, p.fail("want a nonempty name")
		}
		return name, true, nil
	}
	rest := p.in[p.pos:]
	end := strings.IndexFunc(rest, func(r rune) bool { return !isNameRune(r) })
	if end < 0 {
		end = len(rest)
	}
	if end == 0 {
		return "", false, p.fail("want a node")
	}
	p.pos += end
	return rest[:end], false, nil
}

// skipSpace skips white space and reports whether any input remains.
func (p *parser) skipSpace() bool {
	for p.pos < len(p.in) && strings.IndexByte(" \t\r\n", p.in[p.pos]) >= 0 {
		p.pos++
	}
	return p.pos < len(p.in)
}

// consume skips white space, then consumes the next byte if it is c. It reports whether it did.
func (p *parser) consume(c byte) bool {
	if p.skipSpace() && p.in[p.pos] == c {
		p.pos++
		return true
	}
	return false
}

func (p *parser) fail(want string) error {
	if !p.skipSpace() {
		return fmt.Errorf("expr: expression ends at byte %d, %s", p.pos, want)
	}
	r, _ := utf8.DecodeRuneInString(p.in[p.pos:])
	return fmt.Errorf("expr: unexpected %q at byte %d, %s", r, p.pos, want)
}
