package timerlog

// WheelSlots is the number of slots in the wheel.
const WheelSlots = wheelSlots

// ReadSlot reads the slot at the place of a tick.
var ReadSlot = readSlot
