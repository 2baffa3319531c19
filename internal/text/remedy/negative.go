package remedy

import "cmp"

// NotNegative returns an error that names the option if its value is negative, and nil otherwise.
func NotNegative[T ~int | ~int32 | ~int64](o Option, value T) error {
	if value >= 0 {
		return nil
	}
	return Errorf("%v %d is negative", o, value)
}

// Default gives an option that is 0 its usual value. Like [NotNegative], it returns an error for a negative one.
func Default[T ~int | ~int32 | ~int64](o Option, value *T, usual T) error {
	*value = cmp.Or(*value, usual)
	return NotNegative(o, *value)
}
