package vclock_test

import (
	"fmt"
	"log"

	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/hlc"
)

// A field keeps its timestamp after it is removed, so that the removal wins over an older value.
type field struct {
	Value   string // empty if the field was removed
	Changed hlc.Timestamp
}

type profile map[string]field

// mergeFields keeps the latest change to each field.
func mergeFields(stored vclock.Siblings[profile]) profile {
	merged := profile{}
	for sibling := range stored.Values() {
		for name, f := range sibling {
			if f.Changed > merged[name].Changed {
				merged[name] = f
			}
		}
	}
	return merged
}

// Two clients edit different fields of the same version, and both edits survive.
func ExampleSiblings_mergeFields() {
	clock, err := hlc.New()
	if err != nil {
		log.Fatal(err)
	}
	server := vclock.NewActor("a")

	// edit returns the server's copy after a write by a client that has read the given version.
	edit := func(stored, read vclock.Siblings[profile], name, value string) vclock.Siblings[profile] {
		next := mergeFields(read)
		if _, err := clock.Observe(next[name].Changed); err != nil { // another server's clock can be ahead
			log.Fatal(err)
		}
		next[name] = field{value, clock.Now()}
		stored, _ = stored.Put(read.Context(), server, next)
		return stored
	}
	var stored vclock.Siblings[profile]
	stored = edit(stored, stored, "city", "Oslo")
	stored = edit(stored, stored, "phone", "555-0100")

	read := stored
	stored = edit(stored, read, "city", "Bergen")
	stored = edit(stored, read, "phone", "")
	merged := mergeFields(stored)
	fmt.Printf("%d siblings: city %q, phone %q\n", stored.Len(), merged["city"].Value, merged["phone"].Value)

	// A delete removes only the versions that its client has read.
	read = stored
	stored = stored.Discard(read.Context())
	stored = edit(stored, read, "city", "Bodø")
	fmt.Printf("after a delete and a concurrent edit: city %q\n", mergeFields(stored)["city"].Value)
	// Output:
	// 2 siblings: city "Bergen", phone ""
	// after a delete and a concurrent edit: city "Bodø"
}
