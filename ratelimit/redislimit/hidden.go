package redislimit

import "errors"

// hidden is a field type that makes encoders return an error, rather than silently write {} for a
// struct whose state is unexported.
type hidden struct {
	_ struct{} // makes encoding/gob fail too, since it rejects structs with only unexported fields
}

var errHidden = errors.New("redislimit: this type cannot be encoded; store its settings instead")

func (hidden) MarshalText() ([]byte, error) { return nil, errHidden }
func (hidden) MarshalBSON() ([]byte, error) { return nil, errHidden }
func (hidden) MarshalCBOR() ([]byte, error) { return nil, errHidden }
