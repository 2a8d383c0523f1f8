/** `consul catalog`: lists datacenters, nodes and services. */

import type { Node, ServiceNode } from '../../api/endpoints/catalog.ts'
import { messageOf } from '../../base/message-of.ts'
import { withAgent } from '../client.ts'
import { tabbed } from '../columns.ts'
import { command, fail, group, type Io } from '../command.ts'
import { namedFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS, HTTP_FLAGS, PARTITION_FLAG } from '../http-flags.ts'
import { readTextArgument } from '../input.ts'
import { listed, listedRows, printConsulColumns } from '../terminal.ts'

const catalog = group(
  'consul catalog <subcommand> [options] [args]',
  `Reads the catalog, and renews its leases. Some examples:

List the datacenters:

    $ consul catalog datacenters

List the nodes:

    $ consul catalog nodes

List the services:

    $ consul catalog services

Each subcommand has its own help.`,
)

const datacenters = command({
  usage: 'consul catalog datacenters [options]',
  about: 'Lists the known datacenters, nearest first.',
  flags: HTTP_FLAGS,
  async run(io, flags, args) {
    if (tooMany(io, args)) return 1
    return withAgent(io, flags, 'Error listing datacenters', async (consul) => {
      for (const name of await consul.catalog.datacenters()) io.out(listed(io, name))
      return 0
    })
  },
})

const nodes = command({
  usage: 'consul catalog nodes [options]',
  about: `Lists the nodes in the agent's datacenter, or in the one given by -datacenter.

    $ consul catalog nodes

Show full IDs, tagged addresses and metadata:

    $ consul catalog nodes -detailed

Filter by service or metadata, or sort by distance from a node:

    $ consul catalog nodes -service=web
    $ consul catalog nodes -node-meta="rack=b7"
    $ consul catalog nodes -near=web-1`,
  flags: [
    ...HTTP_FLAGS,
    PARTITION_FLAG,
    { name: 'detailed', kind: 'bool', help: 'Also show full IDs, tagged addresses and metadata.' },
    {
      name: 'filter',
      kind: 'string',
      help: 'Show only nodes that match this filter expression. Use @FILE to read it from a file, or - for standard input.',
    },
    {
      name: 'near',
      kind: 'string',
      help: "Sort by estimated round-trip time from this node, nearest first. Use _agent for the agent's own node.",
    },
    {
      name: 'node-meta',
      kind: 'pairs',
      valueName: 'key=value',
      help: 'Show only nodes with this metadata. If repeated, all pairs must match.',
    },
    namedFlag('service', 'id or name', 'Show only nodes that provide this service.'),
  ],
  async run(io, flags, args) {
    if (tooMany(io, args)) return 1
    let filter: string
    try {
      filter = readTextArgument(io, flags.filter)
    } catch (error) {
      return fail(io, `Could not process filter argument: ${messageOf(error)}`)
    }
    const { service = '' } = flags
    const errorPrefix = service === '' ? 'Error listing nodes' : 'Error listing nodes for service'
    return withAgent(io, flags, errorPrefix, async (consul, filtering) => {
      const options = { near: flags.near, nodeMeta: flags['node-meta'], filter }
      const found =
        service === ''
          ? (await consul.catalog.nodes(options)).value
          : (await consul.catalog.service(service, options)).value.map(nodeOf)
      if (found.length === 0 && (await filtering.isHidden())) return 1
      if (found.length === 0) io.err('No nodes match the given query - try expanding your search.')
      else printConsulColumns(io, flags.detailed ? detailed(found) : short(found))
      return 0
    })
  },
})

const services = command({
  usage: 'consul catalog services [options]',
  about: `Lists the services in the agent's datacenter, or in the one given by -datacenter.

    $ consul catalog services

Include each service's tags:

    $ consul catalog services -tags

Filter by node or by node metadata:

    $ consul catalog services -node=web-1
    $ consul catalog services -node-meta="rack=b7"`,
  flags: [
    ...ALL_HTTP_FLAGS,
    { name: 'node', kind: 'string', valueName: 'id or name', help: 'Show only the services of this node.' },
    {
      name: 'node-meta',
      kind: 'pairs',
      valueName: 'key=value',
      help: 'Show only services on nodes with this metadata. If repeated, all pairs must match.',
    },
    { name: 'tags', kind: 'bool', help: 'Also print the tags of each service, joined by commas.' },
  ],
  async run(io, flags, args) {
    if (tooMany(io, args)) return 1
    const { node = '' } = flags
    const errorPrefix = node === '' ? 'Error listing services' : 'Error listing services for node'
    return withAgent(io, flags, errorPrefix, async (consul, filtering) => {
      const options = { nodeMeta: flags['node-meta'] }
      const found = new Map<string, string[]>()
      if (node === '') {
        const { value } = await consul.catalog.services(options)
        for (const [name, tags] of Object.entries(value)) found.set(name, tags)
      } else {
        const { value } = await consul.catalog.node(node, options)
        for (const each of Object.values(value?.Services ?? {})) {
          found.set(each.Service, [...(found.get(each.Service) ?? []), ...(each.Tags ?? [])])
        }
      }
      if (found.size === 0 && (await filtering.isHidden())) return 1
      if (found.size === 0) io.err('No services match the given query - try expanding your search.')
      else if (flags.tags) {
        const rows = [...found].sort(byName).map(([name, tags]) => [name, tags.sort().join(',')] as const)
        io.out(tabbed(listedRows(io, rows)).trim())
      } else for (const [name] of [...found].sort(byName)) io.out(listed(io, name))
      return 0
    })
  },
})

function tooMany(io: Io, args: string[]): boolean {
  if (args.length > 0) io.err(`Too many arguments (expected 0, got ${args.length})`)
  return args.length > 0
}

type ShownNode = Pick<Node, 'ID' | 'Node' | 'Address' | 'Datacenter' | 'TaggedAddresses' | 'Meta'>

function nodeOf(instance: ServiceNode): ShownNode {
  return { ...instance, Meta: instance.NodeMeta }
}

function short(found: ShownNode[]): string[][] {
  const rows = found.map((node) => [node.Node, node.ID.split('-')[0]!, node.Address, node.Datacenter])
  return [['Node', 'ID', 'Address', 'DC'], ...rows]
}

function detailed(found: ShownNode[]): string[][] {
  const rows = found.map((node) => [
    node.Node,
    node.ID,
    node.Address,
    node.Datacenter,
    pairs(node.TaggedAddresses),
    pairs(node.Meta),
  ])
  return [['Node', 'ID', 'Address', 'DC', 'TaggedAddresses', 'Meta'], ...rows]
}

function pairs(map: Record<string, string> | null): string {
  const sorted = Object.entries(map ?? {}).sort(byName)
  return sorted.map(([name, value]) => `${name}=${value}`).join(', ')
}

function byName([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : a > b ? 1 : 0
}

export const commands = {
  catalog,
  'catalog datacenters': datacenters,
  'catalog nodes': nodes,
  'catalog services': services,
}
