// Package replicated keeps one store on three or five machines. A put returns once a majority has it on disk, and
// another member takes over when the leader dies. The consensus is that of github.com/hashicorp/raft.
//
//	m, err := replicated.Start(ctx, &replicated.Options{
//		Dir: "store", Name: "shop", Self: "a:10911", Peers: []string{"a:10911", "b:10911", "c:10911"},
//		Protection: network.Protection{SecretFile: "secret"},
//		Lead: func(ctx context.Context, t *replicated.Term) error {
//			return serve(ctx, t.Store()) // puts work until ctx ends
//		},
//	})
//	if err != nil {
//		return err
//	}
//	defer m.Close(ctx)
//
// Each member's directory is an ordinary store with one more folder, raft. The commit logs are equal byte for byte, and
// hold only what a majority has agreed on. Consumer offsets reach the other members once a second.
//
// Members talk on one TCP port, 3 above the port in their address. Beyond loopback it needs [Options].Protection, which
// authenticates and encrypts. The command "storectl members" calls that port: it shows and changes the members, and recovers a
// group that has lost its majority.
package replicated
