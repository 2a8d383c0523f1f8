/** CLI cases for features added after Consul 1.8, for the table in commands.ts. Their output is compared exactly. */
import type { CliCommand } from './commands.ts'

/** Arguments are separated by spaces; single quotes group one argument. */
const LINES = `
operator usage instances
operator usage instances -all-datacenters
operator usage instances -connect
operator usage instances -billable
operator usage instances -billable -connect
operator usage instances extra
operator autopilot state -format=x
operator raft transfer-leader
operator raft transfer-leader -id=none
operator raft remove-peer -id=x -address=y
kv get -keys -recurse app
kv get -keys -recurse -separator=p app
kv put -cas newer/k v
kv put -cas newer/k w
kv put -cas -modify-index=99999 newer/k w
kv get -detailed -base64 newer/k
kv get -partition=default newer/k
kv get -namespace=default newer/k
kv put -namespace=x newer/k v
kv put newer/k @/none/such
kv put newer/k '\\@x'
kv get newer/k
kv put -flags=0x10 newer/k v
kv get -detailed newer/k
kv delete -recurse newer
services register -name=newer -id=newer1 -port=80 -tag=a -meta=x=y -address=10.0.0.1
services register -name=newer -id=newer2 -tagged-address=lan=10.0.0.2:80 -tagged-address=wan=1.2.3.4:90
services register -kind=mesh-gateway -name=gate -port=1
services register -name=sock -socket=/tmp/s
services register -name=x -tagged-address=lan=1.1.1.1
catalog services -tags
catalog nodes -service=newer
catalog nodes -filter 'Node == "x"'
catalog nodes -filter 'Bad == "x"'
services deregister -id=newer1 extra
services deregister -id=newer1
services deregister -id=newer2
services deregister -id=gate
services deregister -id=sock
members -segment=x
members -status=left
event -name=deploy payload
config list -kind service-defaults -filter 'Name == "x"'
config list -kind service-resolver -filter 'Name == "x"'
config delete -kind service-resolver
config delete -name r
config delete
config delete -filename /none -kind x
config delete -filename /none
config delete -kind service-resolver -name r -cas
config delete -kind service-resolver -name r -cas -modify-index=1
config delete -kind service-resolver -name r -modify-index=1
config delete -kind service-resolver -name r
intention list
intention create newer there
intention get newer there
intention create -replace -deny newer there
intention check newer there
intention match there
intention match -source newer
intention delete newer there
intention delete newer there
intention get newer there
intention list
snapshot save -stale
snapshot restore
monitor -log-level=none
rtt x
rtt x x
rtt -wan x.dc1 x.dc1
maint -reason=x -service=y
debug -duration=1s
debug -interval=1s
debug x
debug -capture=x
version -format=x
validate
services export
services export -name=x
`

const unquoted = (word: string): string => (word.startsWith("'") ? word.slice(1, -1) : word)

/** Intentions written through a service-intentions entry have no IDs. */
const WITHOUT_IDS = `
intention list
intention get cli-web cli-kept
intention check cli-web cli-kept
intention match cli-kept
intention delete cli-web cli-kept
config delete -kind service-intentions -name cli-kept
`

const all = (lines: string): CliCommand[] =>
  lines
    .trim()
    .split('\n')
    .map((line) => ({ args: line.match(/'[^']*'|\S+/g)!.map(unquoted), compare: 'all' }))

export const NEWER_COMMANDS: readonly CliCommand[] = [
  ...all(LINES),
  {
    args: ['config', 'write', '-'],
    input: 'Kind = "service-intentions"\nName = "cli-kept"\nSources = [{ Name = "cli-web" Action = "allow" }]',
    compare: 'all',
  },
  ...all(WITHOUT_IDS),
]
