/** `consul operator autopilot state` and `dismiss`: Autopilot's view of the servers. */
import type { AutopilotServer, AutopilotState, MissingServer } from '../../api/endpoints/operator.ts'
import { pushAll } from '../../base/data/lists.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { withAgent } from '../client.ts'
import { command, fail } from '../command.ts'
import { FORMAT } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { listedFields } from '../terminal.ts'

export const commands = {
  'operator autopilot state': command({
    usage: 'consul operator autopilot state [options]',
    about: 'Shows the Autopilot state: server health, voters and failure tolerance.',
    flags: [...HTTP_FLAGS, FORMAT],
    parseErrorPrefix: 'Failed to parse args',
    async run(io, flags) {
      const { format = 'pretty' } = flags
      if (format !== 'pretty' && format !== 'json') return fail(io, `Unknown format: ${format}`)
      return withAgent(
        io,
        flags,
        'Error querying Autopilot state',
        async ({ operator }) => {
          const state = await operator.autopilotState({ stale: flags.stale })
          io.out(format === 'json' ? JSON.stringify(state, null, 4) : pretty(listedFields(io, state)))
          return 0
        },
        'Error initializing client',
      )
    },
  }),
  'operator autopilot dismiss': command({
    usage: 'consul operator autopilot dismiss [options] NAME',
    about:
      'Stops reporting a server as missing that Autopilot removed after it failed. Use it if the server will not be replaced. NAME is its name or ID.',
    flags: HTTP_FLAGS,
    parseErrorPrefix: 'Failed to parse args',
    async run(io, flags, [name, ...rest]) {
      if (!name || rest.length > 0) return fail(io, 'Must specify the name or ID of one missing server')
      return withAgent(io, flags, 'Error dismissing the server', async ({ operator }) => {
        await operator.dismissServer(name)
        io.out(`Dismissed missing server ${quoteGo(name)}`)
        return 0
      })
    },
  }),
}

function pretty(state: AutopilotState): string {
  const lines = [
    `Healthy:                      ${state.Healthy}`,
    `Failure Tolerance:            ${state.FailureTolerance}`,
    `Optimistic Failure Tolerance: ${state.OptimisticFailureTolerance}`,
    `Leader:                       ${state.Leader}`,
    'Voters:',
    ...(state.Voters ?? []).map((id) => `   ${id}`),
    'Servers:',
  ]
  for (const id of Object.keys(state.Servers).sort()) pushAll(lines, serverLines(state.Servers[id]!))
  if (state.Missing) pushAll(lines, ['Missing Servers:', ...state.Missing.flatMap(missingLines)])
  return `${lines.join('\n')}\n`
}

const line = (name: string, value: unknown) => `      ${`${name}:`.padEnd(16)} ${value}`
const problemLines = ({ Problem }: AutopilotServer | MissingServer) =>
  Problem ? [line('Problem', `${Problem.Kind}: ${Problem.Detail}`)] : []

function missingLines(server: MissingServer): string[] {
  return [
    `   ${server.ID}`,
    line('Name', server.Name),
    line('Address', server.Address),
    line('Removed At', server.RemovedAt),
    ...problemLines(server),
    line('Remedy', `restart or replace it, or run: consul operator autopilot dismiss ${server.Name}`),
  ]
}

function serverLines(server: AutopilotServer): string[] {
  const meta = Object.entries(server.Meta ?? {}).sort(([a], [b]) => (a < b ? -1 : 1))
  return [
    `   ${server.ID}`,
    line('Name', server.Name),
    line('Address', server.Address),
    line('Version', server.Version),
    line('Status', server.Status),
    line('Node Type', server.NodeType),
    line('Node Status', server.NodeStatus),
    line('Healthy', server.Healthy),
    ...problemLines(server),
    line('Last Contact', server.LastContact),
    line('Last Term', server.LastTerm),
    line('Last Index', server.LastIndex),
    ...(server.ReadReplica ? [line('Read Replica', true)] : []),
    ...(meta.length > 0 ? ['      Meta'] : []),
    ...meta.map(([key, value]) => `         ${quoteGo(key)}: ${quoteGo(value)}`),
  ]
}
