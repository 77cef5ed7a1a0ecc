package redislru

import "errors"

// hidden makes encoders return an error, instead of writing {}, for a type whose state is
// unexported.
type hidden struct {
	_ struct{} // encoding/gob rejects a type that has only unexported fields
}

func (hidden) MarshalText() ([]byte, error) {
	return nil, errors.New("redislru: a Cache cannot be serialized; store its settings instead")
}
