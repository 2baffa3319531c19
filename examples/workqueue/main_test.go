package main

func Example() {
	main()
	// Unordered output:
	// easy: done at try 1
	// flaky: done at try 2
	// broken: dead letter after 3 tries: the printer has no paper
}
