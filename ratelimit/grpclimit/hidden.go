package grpclimit

import "errors"

// hidden makes encoders return an error, instead of silently writing {}, for a struct whose state
// is unexported.
type hidden struct {
	_ struct{} // encoding/gob rejects a type that has only unexported fields
}

func (hidden) MarshalText() ([]byte, error) {
	return nil, errors.New("grpclimit: this type cannot be encoded; store its settings instead")
}
