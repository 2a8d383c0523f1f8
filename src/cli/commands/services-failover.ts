/** `consul services failover`: declares, lists and removes the failovers of services. Consul lacks it. */
import type { Consul, ListedFailover } from '../../api/index.ts'
import { failoverError } from '../../model/sites/failover.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, FORMAT, formatProblem, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { warnOfOtherPrimaries } from '../other-primaries.ts'
import { printColumns, printJson } from '../terminal.ts'

const NEAREST = 'nearest'

const failover = command({
  usage: 'consul services failover [options] [NAME]',
  about: `Declares that lookups of a service get the instances of another datacenter while none of their own is healthy. That applies to DNS names and ?passing health queries without a datacenter. One declaration covers all datacenters, and needs service:write. Without -to and -remove, it lists the declarations, and where each name is answered from.

    $ consul services failover -to=dc2,dc1 web
    $ consul services failover -to=nearest -tag=primary db
    $ consul services failover -remove web
    $ consul services failover`,
  flags: [
    ...HTTP_FLAGS,
    FORMAT,
    boolFlag('remove', 'Remove the failover of the service.'),
    stringsFlag('tag', 'With -to: lookups with this tag fail over too. Can be repeated.'),
    stringFlag(
      'to',
      'The datacenters in order of preference, separated by commas, or "nearest" for all by round-trip time. Each datacenter skips itself.',
    ),
  ],
  async run(io, flags, args) {
    const { to, remove, tag: Tags = [], format } = flags
    const [Service = ''] = args
    const problem = formatProblem(format)
    if (problem !== undefined) return fail(io, problem)
    if (args.length > 1)
      return fail(io, `Too many arguments (expected at most 1, got ${args.length}). Put the options before the name.`)
    if (remove && to !== undefined) return fail(io, 'Give either -to or -remove, not both')
    if (Tags.length > 0 && to === undefined) return fail(io, '-tag needs -to')
    if (!remove && to === undefined)
      return withAgent(io, flags, 'Error listing failovers', (client) => list(io, client, Service, format === 'json'))
    if (Service === '') return fail(io, 'Missing the name of the service')
    if (to === undefined) {
      return withAgent(io, flags, 'Error removing the failover', async (client) => {
        if (!(await client.failover.delete(Service))) return fail(io, `Service "${Service}" has no failover`)
        io.out(`Removed the failover of "${Service}"`)
        return 0
      })
    }
    const Nearest = to === NEAREST
    const declaration = { Service, Nearest, Tags, Datacenters: Nearest ? [] : to.split(',').map((name) => name.trim()) }
    const invalid = failoverError(declaration)
    if (invalid !== undefined) return fail(io, invalid)
    return withAgent(io, flags, 'Error declaring the failover', async (client) => {
      await client.failover.set(declaration)
      io.out(
        `Service "${Service}" fails over to ${Nearest ? 'the nearest datacenter' : declaration.Datacenters.join(', then ')}`,
      )
      await warnOfOtherPrimaries(io, client)
      return 0
    })
  },
})

async function list(io: Io, client: Consul, service: string, isJson: boolean): Promise<number> {
  const { value } = await client.failover.list(service === '' ? {} : { service })
  if (isJson) printJson(io, value)
  else if (value.length > 0) printColumns(io, [['Service', 'To', 'Tags', 'Reachable', 'State'], ...value.map(rowOf)])
  else if (service === '') io.out('No service that the token may read has a failover')
  if (value.length > 0 || service === '') return 0
  return fail(io, `Service "${service}" has no failover, or the token may not read it`)
}

function rowOf({ Service, Nearest, Datacenters, Tags, Reachable, FailedOver }: ListedFailover): string[] {
  const states = FailedOver.map(
    ({ Tag, Datacenter, OnlyPassing }) =>
      `${Tag && `tag ${Tag} `}failed over to ${Datacenter}${OnlyPassing ? ' for ?passing' : ''}`,
  )
  const to = Nearest ? NEAREST : Datacenters.join(',')
  return [Service, to, Tags.join(',') || '-', Reachable.join(',') || 'none', states.join('; ') || 'local']
}

export const commands = { 'services failover': failover }
