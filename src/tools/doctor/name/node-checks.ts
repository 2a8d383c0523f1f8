/** Finds the checks of nodes that take a name's instances out, although they seem meant for one service. */
import type { Consul, DnsExplanation } from '../../../api/index.ts'
import { misplacedChecksOf } from '../checks/mistakes.ts'
import type { Finding } from '../finding.ts'

const NODES_MAX = 3

export async function checkNodeChecks(
  { catalog, health }: Consul,
  { Groups, Lookup }: DnsExplanation,
  signal: AbortSignal,
): Promise<Finding[]> {
  if (Lookup.Peer !== '') return []
  const instances = Groups.flatMap(({ Reason, Instances }) => (Reason === 'node-check' ? Instances : []))
  const nodes = [...new Set(instances.map(({ Node }) => Node))].slice(0, NODES_MAX)
  const options = { signal, stale: true, datacenter: Lookup.Datacenter }
  async function examine(node: string): Promise<Finding[]> {
    const [services, checks] = await Promise.all([catalog.nodeServices(node, options), health.node(node, options)])
    const found = misplacedChecksOf(node, { services: services.value?.Services ?? [], checks: checks.value })
    return [...found].filter(({ Severity }) => Severity !== 'info')
  }
  // If a node cannot be read, the explanation still names the failing check.
  return (await Promise.all(nodes.map((node) => examine(node).catch(() => [])))).flat()
}
