/**
 * `consul catalog renew`, `catalog monitors` and `operator agentless`: services without an agent. Consul lacks them.
 */
import type { AgentlessStatus, CheckerStatus, Monitor, MonitorTotals } from '../../model/catalog/agentless.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { FORMAT, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { listed, printColumns, printJson } from '../terminal.ts'

const STATUSES = ['passing', 'warning', 'critical'] as const
const UNKNOWN_CHECK_EXIT_CODE = 2

const renew = command({
  usage: 'consul catalog renew [options] CHECK_ID',
  about: `Renews a lease: a catalog check with a TTL, on a node without an agent. It works through any agent. The exit code is 2 if the node has no such check, which must then be registered again.

    $ consul catalog renew -node=batch service:report
    $ consul catalog renew -node=batch -status=warning -note="disk 90% full" service:report`,
  flags: [
    ...HTTP_FLAGS,
    stringFlag('node', "Name of the check's node. Required."),
    stringFlag('note', 'Output to store with the check.'),
    stringFlag('status', `Status of the check {${STATUSES.join('|')}}`, '"passing"'),
  ],
  async run(io, flags, args) {
    const { node, note } = flags
    const [id] = args
    const status = STATUSES.find((each) => each === (flags.status ?? 'passing'))
    if (args.length > 1) return fail(io, `Too many arguments (expected 1, got ${args.length})`)
    if (!id || !node) return fail(io, 'Must specify -node and a check ID')
    if (status === undefined) return fail(io, `-status takes one of ${STATUSES.join(', ')}`)
    return withAgent(io, flags, 'Error renewing the lease', async ({ catalog }) => {
      if (await catalog.renew(node, id, { status, note })) {
        io.out(`Renewed lease: ${id}`)
        return 0
      }
      io.err(
        `Error renewing the lease: node ${JSON.stringify(node)} has no check ${JSON.stringify(id)}. Register it again.`,
      )
      return UNKNOWN_CHECK_EXIT_CODE
    })
  },
})

const monitors = command({
  usage: 'consul catalog monitors [options]',
  about: `Lists the leases and external checks of a service or node: who checks each, the last renewal or probe, the expiry or next probe, and a pending deregistration.

    $ consul catalog monitors -service=db
    $ consul catalog monitors -node=db-1 -service-id=db`,
  flags: [
    ...HTTP_FLAGS,
    FORMAT,
    stringFlag('node', 'Show the checks of this node.'),
    stringFlag('service', 'Show the checks of this service.'),
    stringFlag('service-id', "With -node: show the checks of this instance, and the node's own."),
  ],
  async run(io, flags, args) {
    const { format = 'pretty', node, service, 'service-id': serviceId } = flags
    const selector = node ? { node, service, serviceId } : service ? { service } : undefined
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    if (format !== 'pretty' && format !== 'json') return fail(io, `Unknown format: ${format}`)
    if (serviceId && !node) return fail(io, '-service-id requires -node')
    if (selector === undefined) return fail(io, 'Must specify -service or -node')
    return withAgent(io, flags, 'Error listing the monitors', async ({ catalog }, filtering) => {
      const reply = await catalog.monitors(selector)
      if (reply.Monitors.length === 0 && (await filtering.isHidden())) return 1
      if (format === 'json') printJson(io, reply)
      else if (reply.Monitors.length === 0) io.err('No leases or external checks match the given query.')
      else printMonitors(io, reply.Monitors)
      if (reply.Truncated)
        io.err(`Warning: only ${reply.Monitors.length} checks are shown. Narrow the query to see others.`)
      return 0
    })
  },
})

const status = command({
  usage: 'consul operator agentless [options]',
  about: `Shows how the datacenter watches services without an agent: the numbers of leases and external checks, whether a mass failure has paused their deregistration, and the agents that run the checks. It requires operator:read.

    $ consul operator agentless`,
  flags: [...HTTP_FLAGS, FORMAT],
  async run(io, flags, args) {
    const { format = 'pretty' } = flags
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    if (format !== 'pretty' && format !== 'json') return fail(io, `Unknown format: ${format}`)
    return withAgent(io, flags, 'Error reading the status', async ({ operator }) => {
      const found = await operator.agentless()
      if (format === 'json') printJson(io, found)
      else printStatus(io, found)
      return 0
    })
  },
})

function printMonitors(io: Io, all: readonly Monitor[]): void {
  const hasProblem = all.some(({ Problem }) => Problem !== '')
  const row = ({ Node, CheckID, ServiceID, Kind, Status, Checker, LastAt, NextAt, DeregisterAt, Problem }: Monitor) => [
    ...[Node, CheckID, ServiceID, Kind, Status, Checker].map((cell) => cell || '-'),
    ...[LastAt, NextAt, DeregisterAt].map((time) => time.replace(/\.\d+/, '') || '-'),
    ...(Problem === '' ? [] : [Problem]),
  ]
  const header = ['Node', 'Check', 'Instance', 'Kind', 'Status', 'Checker', 'Last', 'Next', 'Deregister']
  printColumns(io, [hasProblem ? [...header, 'Problem'] : header, ...all.map(row)])
}

function printStatus(io: Io, { Leader, Leases, Probes, Checkers }: AgentlessStatus): void {
  const totals = (name: string, { Enabled, Total, RecentlyFailed, DeregistrationPaused }: MonitorTotals) => [
    ...[name, Enabled, Total, RecentlyFailed].map(String),
    DeregistrationPaused ? 'paused' : Enabled ? 'active' : '-',
  ]
  const checker = ({ Node, Server, StandingDown, Running, Waiting }: CheckerStatus) =>
    [Node, Server ? 'server' : 'client', StandingDown ? 'standing down' : 'active', Running, Waiting].map(String)
  io.out(listed(io, `Leader: ${Leader}`))
  io.out('')
  printColumns(io, [
    ['Kind', 'Enabled', 'Total', 'Recently failed', 'Deregistration'],
    totals('Leases', Leases),
    totals('External checks', Probes),
  ])
  io.out('')
  if (Checkers.length === 0)
    io.out('No checker is running. An agent needs proconsul.external_checks.allowed_networks to be one.')
  else printColumns(io, [['Checker', 'Type', 'State', 'Running', 'Waiting'], ...Checkers.map(checker)])
  for (const { Node, PingProblem } of Checkers)
    if (PingProblem !== '') io.out(listed(io, `Checker ${Node} cannot ping nodes with external-probe. ${PingProblem}.`))
  if (Checkers.some(({ StandingDown }) => StandingDown)) io.out('\nCheckers stand down while a consul-esm is healthy.')
  if (Leases.DeregistrationPaused || Probes.DeregistrationPaused)
    io.err(
      'Warning: deregistration is paused, since many checks failed at once. Look for a network or load balancer fault.',
    )
}

export const commands = { 'catalog monitors': monitors, 'catalog renew': renew, 'operator agentless': status }
