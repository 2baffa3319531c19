package remedy

// NotNegative returns an error that names the option if its value is negative, and nil otherwise.
func NotNegative[T ~int | ~int32 | ~int64](o Option, value T) error {
	if value >= 0 {
		return nil
	}
	return Errorf("%v %d is negative", o, value)
}
