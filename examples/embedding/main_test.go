package main

func Example() {
	main()
	// Output:
	// session/till-1: qos=1
	// orders.created 0: coffee
	//   TTL="\x00\x01"
	// orders.created 1: tea
	// clients.connected 0: till-1
	// making coffee
	// making tea
	// Payments 0: paid
	// queues: 2 messages: 2 jobs: 0
}
