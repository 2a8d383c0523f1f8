/** `consul operator replicas`: compares the servers' states, and rebuilds a server. Consul does not have it. */
import type { Operator } from '../../api/endpoints/operator.ts'
import type { ReplicaComparison } from '../../model/cluster/replicas.ts'
import { withAgent } from '../client.ts'
import { command, fail, group } from '../command.ts'
import type { Io } from '../command-types.ts'
import { FORMAT, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { listed, printColumns, printJson } from '../terminal.ts'

const EXIT_CODES = 'The exit code is 2 if a server differs.'

function comparisonCommand(name: string, about: string, get: (operator: Operator) => Promise<ReplicaComparison>) {
  return command({
    usage: `consul operator replicas ${name} [options]`,
    about: `${about} ${EXIT_CODES}`,
    flags: [...HTTP_FLAGS, FORMAT],
    async run(io, flags, args) {
      const { format = 'pretty' } = flags
      if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
      if (format !== 'pretty' && format !== 'json') return fail(io, `Unknown format: ${format}`)
      return withAgent(io, flags, 'Error getting the comparison', async ({ operator }) => {
        const comparison = await get(operator)
        if (format === 'json') printJson(io, comparison)
        else print(io, comparison)
        return exitCodeOf(comparison)
      })
    },
  })
}

export const commands = {
  'operator replicas': group(
    'consul operator replicas <subcommand> [options]',
    `Every server holds a replica of the datacenter's state, and the leader compares them every hour. These commands show
the result, compare at once, and repair a server that differs.

    $ consul operator replicas status
    $ consul operator replicas rebuild server-2

Each subcommand has its own help.`,
  ),
  'operator replicas status': comparisonCommand(
    'status',
    "Shows the latest comparison of the servers' states. It requires operator:read.",
    (operator) => operator.replicas(),
  ),
  'operator replicas compare': comparisonCommand(
    'compare',
    "Compares the servers' states now. It requires operator:write.",
    (operator) => operator.compareReplicas(),
  ),
  'operator replicas rebuild': command({
    usage: 'consul operator replicas rebuild [options] NAME',
    about: `Replaces the state of the named server with that of the majority, and compares again. The server keeps running and voting. The source of the state becomes the leader first. It requires operator:write and acl:write. ${EXIT_CODES}`,
    flags: [
      ...HTTP_FLAGS,
      FORMAT,
      stringFlag('from', 'Name of the server whose state to take. Required if no state is that of a majority.'),
    ],
    async run(io, flags, args) {
      const { format = 'pretty', from } = flags
      if (args.length !== 1) return fail(io, 'Must specify the name of one server, after any options')
      if (format !== 'pretty' && format !== 'json') return fail(io, `Unknown format: ${format}`)
      return withAgent(io, flags, 'Error rebuilding the server', async ({ operator }) => {
        const rebuilt = await operator.rebuildReplica(args[0]!, from ? { from } : {})
        if (format === 'json') printJson(io, rebuilt)
        else {
          io.out(listed(io, `Rebuilt ${rebuilt.Server} with the state of ${rebuilt.From}`))
          print(io, rebuilt.Comparison)
        }
        return exitCodeOf(rebuilt.Comparison)
      })
    },
  }),
}

const exitCodeOf = ({ Servers }: ReplicaComparison) => (Servers.some(({ Status }) => Status === 'different') ? 2 : 0)

function print(io: Io, { Index, Time, Majority, Servers }: ReplicaComparison): void {
  if (Index === 0) return io.out('The replicas have not been compared yet. Run: consul operator replicas compare')
  io.out(listed(io, `Compared at index ${Index}, at ${Time}`))
  io.out('')
  const rows = Servers.map(({ Name, Status, Tables, Reason }) => [Name, Status, Tables?.join(', ') ?? Reason ?? '-'])
  printColumns(io, [['Server', 'Status', 'Details'], ...rows])
  const different = Servers.filter(({ Status }) => Status === 'different')
  if (different.length === 0) return
  io.out('')
  if (Majority) {
    io.out('To replace a state with that of the majority, run:')
    for (const { Name } of different) io.out(listed(io, `  consul operator replicas rebuild ${Name}`))
  } else {
    io.out('No state is that of a majority. Decide which server is right, and run for each of the others:')
    io.out('  consul operator replicas rebuild -from=RIGHT_SERVER OTHER_SERVER')
  }
}
