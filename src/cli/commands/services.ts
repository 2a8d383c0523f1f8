/**
 * `consul services`: registers and deregisters services with the agent or on a node without one, from flags or
 * definition files.
 */
import type { ServiceDefinition } from '../../api/endpoints/agent.ts'
import type { Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { isHostname, isIp } from '../../core/xds/common/values.ts'
import { CHECK_FLAGS, checksOfFlags } from '../check-flags.ts'
import { withAgent } from '../client.ts'
import { command, fail, group, type Io } from '../command.ts'
import { pairsFlag, stringFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { deregisterFromNode, registerOnNode } from '../node-services.ts'
import { registerWithChecks } from '../replace-checks.ts'
import { listed } from '../terminal.ts'

/** An unset shell variable must not turn into a request to the local agent. */
const EMPTY_NODE = '-node needs the name of a node. Omit it to use the local agent.'

/** A file has these settings itself. Consul ignores them beside one. */
const DEFINITION_FLAGS = ['address', 'id', 'kind', 'meta', 'port', 'socket', 'tag', 'tagged-address'] as const

const services = group(
  'consul services <subcommand> [options] [args]',
  `Lists services, and registers and deregisters them with the agent.

    $ consul services list
    $ consul services register web.json
    $ consul services deregister web.json
    $ consul services export -name=web -consumer-peers=east

Each subcommand has its own help.`,
)

const register = command({
  usage: 'consul services register [options] [FILE...]',
  about: `Registers services with the agent, from files or from flags. Files are HCL or JSON configuration files with a "service" or "services" key. A service stays registered until it is deregistered.

    $ consul services register web.json
    $ consul services register -name=web -port=8080 -tag=v1
    $ consul services register -name=web -port=8080 -check-http=http://127.0.0.1:8080/health

A check from a flag has the ID service:ID. Several have the IDs service:ID:1, service:ID:2 and so on, in the order HTTP, TCP, gRPC, TTL. They replace the earlier checks with such IDs, which ends the sessions that depend on a replaced one. Maintenance, drains and other checks stay. A check is critical until its first result, unless the instance already had one with the same target. For a TTL check, and at an agent with discard_check_output, the target is the instance's address and port.

With -node, they are registered in the catalog instead, on a node without an agent. If the cluster is set up for it, a TTL check is then a lease (see "consul catalog renew"), and it runs the HTTP, TCP, UDP, gRPC and H2PING checks itself.

    $ consul services register -node=db-1 db.hcl`,
  flags: [
    ...ALL_HTTP_FLAGS,
    ...CHECK_FLAGS,
    { name: 'address', kind: 'string', help: "Address of the service. Defaults to the agent's address." },
    { name: 'id', kind: 'string', help: 'ID of the service instance. Defaults to the service name.' },
    { name: 'kind', kind: 'string', help: 'Kind of the service, for proxies and gateways.' },
    pairsFlag('meta', 'Metadata of the service, as key=value. May be repeated.'),
    { name: 'name', kind: 'string', help: 'Name of the service.' },
    stringFlag('node', "Register on this node without an agent. A missing one is created, with the service's address."),
    { name: 'port', kind: 'int', help: 'Port of the service.' },
    { name: 'socket', kind: 'string', help: "Path of the service's Unix socket, instead of an address and port." },
    { name: 'tag', kind: 'strings', help: 'A tag of the service. May be repeated.' },
    pairsFlag('tagged-address', 'Additional tagged address, as name=address:port. May be repeated.'),
  ],
  async run(io, flags, args) {
    const { name = '' } = flags
    if (flags.node === '') return fail(io, EMPTY_NODE)
    if (args.length === 0 && name === '') {
      return fail(io, 'Service registration requires at least one argument or flags.')
    }
    if (args.length > 0 && name !== '') {
      return fail(io, 'Service registration requires arguments or -id, not both.')
    }
    let definitions: ServiceDefinition[]
    try {
      const checks = checksOfFlags(flags)
      if (args.length > 0 && checks.length > 0)
        return fail(io, 'The -check flags require -name. A file has its own checks.')
      definitions =
        args.length > 0
          ? await servicesOf(io, args, flags.node)
          : [
              {
                Name: name,
                ID: flags.id,
                Kind: flags.kind,
                Address: flags.address,
                Port: flags.port,
                SocketPath: flags.socket,
                Tags: flags.tag,
                Meta: flags.meta,
                TaggedAddresses: flags['tagged-address'] && taggedAddresses(flags['tagged-address']),
                Checks: checks.length > 0 ? checks : undefined,
              },
            ]
    } catch (error) {
      return fail(io, messageOf(error))
    }
    const unused = args.length > 0 ? DEFINITION_FLAGS.filter((flag) => flags[flag] !== undefined) : []
    for (const flag of unused) io.err(`Warning: -${flag} has no effect on a service from a file.`)
    const nameless = flags.node ? definitions.findIndex(({ Name }) => !Name) : -1
    if (nameless >= 0) return fail(io, `Error: service ${nameless + 1} of ${args.join(', ')} has no name`)
    return withAgent(io, flags, 'Error registering services', async (consul) => {
      for (const service of definitions) {
        try {
          const replacesChecks = args.length === 0 && service.Checks !== undefined
          for (const checkId of await registerOne(io, consul, service, flags.node, replacesChecks))
            io.err(listed(io, `Removed the earlier check ${checkId}.`))
        } catch (error) {
          return fail(io, `Error registering service ${JSON.stringify(service.Name ?? '')}: ${messageOf(error)}`)
        }
        io.out(`Registered service: ${service.Name}`)
        for (const address of malformedAddresses(service))
          io.err(`Warning: the address ${JSON.stringify(address)} is neither an IP address nor a host name.`)
      }
      return 0
    })
  },
})

const deregister = command({
  usage: 'consul services deregister [options] [FILE...]',
  about: `Deregisters the services in the given files, or the one given by -id. Run it against the agent that they were registered with, or with -node against any agent.

    $ consul services deregister web.json db.json
    $ consul services deregister -id=web
    $ consul services deregister -node=db-1 db.hcl`,
  flags: [
    ...ALL_HTTP_FLAGS,
    { name: 'id', kind: 'string', help: 'ID of the service. Cannot be combined with files.' },
    stringFlag('node', 'Deregister from this node without an agent. The node stays.'),
  ],
  async run(io, flags, args) {
    const { id = '', node } = flags
    if (node === '') return fail(io, EMPTY_NODE)
    if (args.length === 0 && id === '') {
      return fail(io, 'Service deregistration requires at least one argument or -id.')
    }
    if (args.length > 0 && id !== '') {
      return fail(io, 'Service deregistration requires arguments or -id, not both.')
    }
    let ids: string[]
    try {
      ids =
        args.length > 0 ? (await servicesOf(io, args, node)).map((service) => service.ID || service.Name || '') : [id]
    } catch (error) {
      return fail(io, messageOf(error))
    }
    if (ids.includes('')) return fail(io, 'Error: a service in the files has neither an id nor a name')
    return withAgent(io, flags, 'Error deregistering services', async (consul) => {
      // The agent reports success for an unknown ID too.
      const known = node ? undefined : await consul.agent.services().catch(() => undefined)
      for (const each of ids) {
        let existed = known === undefined || Object.hasOwn(known, each)
        const namesakes = existed ? [] : Object.values(known ?? {}).filter(({ Service }) => Service === id)
        if (namesakes.length > 0) return fail(io, nameInsteadOfId(id, namesakes))
        try {
          if (node) existed = await deregisterFromNode(io, consul, node, each)
          else await consul.agent.deregisterService(each)
        } catch (error) {
          return fail(io, `Error deregistering service ${JSON.stringify(each)}: ${messageOf(error)}`)
        }
        io.out(`Deregistered service: ${each}`)
        if (!existed) io.err(unknownServiceWarning(each, node))
      }
      return 0
    })
  },
})

/** @returns the IDs of the checks that it has removed */
async function registerOne(
  io: Io,
  consul: Consul,
  service: ServiceDefinition,
  node: string | undefined,
  replacesChecks: boolean,
): Promise<string[]> {
  if (node) return registerOnNode(io, consul, node, service, replacesChecks)
  if (replacesChecks) return registerWithChecks(consul, service)
  await consul.agent.registerService(service)
  return []
}

class DefinitionError extends Error {
  override name = 'DefinitionError'
}

/**
 * Loads all services from the files and prints any warnings.
 * @throws DefinitionError
 */
async function servicesOf(io: Io, paths: string[], node: string | undefined): Promise<ServiceDefinition[]> {
  const { servicesOfFiles } = await import('../services-files.ts')
  try {
    const { services, warnings } = servicesOfFiles(paths)
    for (const warning of warnings) io.err(warning)
    if (services.length === 0) {
      const problem = `no service is defined in ${paths.join(', ')}`
      if (node) throw new Error(problem)
      // Consul succeeds, and scripts may rely on that.
      io.err(`Warning: ${problem}`)
    }
    return services
  } catch (error) {
    throw new DefinitionError(`Error: ${messageOf(error)}`, { cause: error })
  }
}

function taggedAddresses(given: Record<string, string>): ServiceDefinition['TaggedAddresses'] {
  return Object.fromEntries(
    Object.entries(given).map(([name, text]) => {
      const match = /^(?:\[([^\]]*)\]|([^:]*)):(\d+)$/.exec(text)
      if (match === null)
        throw new DefinitionError(`Invalid Tagged Address: ${JSON.stringify(text)} is not address:port`)
      return [name, { Address: match[1] ?? match[2] ?? '', Port: Number(match[3] ?? 0) }]
    }),
  )
}

/** Agents accept any text, which some users rely on, but DNS and proxies skip these. */
function malformedAddresses({ Address, TaggedAddresses }: ServiceDefinition): string[] {
  const all = [Address, ...Object.values(TaggedAddresses ?? {}).map((tagged) => tagged.Address)]
  return all.flatMap((address) => (address && !isIp(address) && !isHostname(address) ? [address] : []))
}

function nameInsteadOfId(name: string, instances: readonly { ID: string }[]): string {
  const list = instances.map(({ ID }) => JSON.stringify(ID)).join(', ')
  return `Error deregistering service ${JSON.stringify(name)}: that is a name, and -id takes the ID of an instance: ${list}`
}

function unknownServiceWarning(id: string, node: string | undefined): string {
  if (node) return `Warning: node ${JSON.stringify(node)} had no service with the ID ${JSON.stringify(id)}.`
  return `Warning: this agent had no service with the ID ${JSON.stringify(id)}. Pass the service's ID, not its name, to the agent that it was registered with, or take it out of service from here with "consul drain start".`
}

export const commands = { services, 'services register': register, 'services deregister': deregister }
