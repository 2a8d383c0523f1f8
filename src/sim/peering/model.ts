/**
 * A naive model of what a peer must end up with. It scans the exporting cluster's tables from scratch, and shares no
 * code with the exporter or the importer. Both sides are described as sorted lines, in lower case.
 */
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import type { Node, NodeService } from '../../model/catalog/catalog.ts'
import type { ConfigKind, EntryOf } from '../../model/config-entries/config-entry.ts'

const same = (a: string, b: string) => a.toLowerCase() === b.toLowerCase()
const sorted = (lines: Iterable<string>) => [...new Set(Array.from(lines, (line) => line.toLowerCase()))].sort()

function entries<K extends ConfigKind>(txn: ReadTxn, kind: K): EntryOf<K>[] {
  return [...txn.prefix('config-entries', '')].filter(({ Kind }) => Kind === kind) as EntryOf<K>[]
}

function nodeLine({ Node, ID, Address, Meta, Locality }: Node): string {
  return `node ${Node} id=${ID} address=${Address} zone=${Locality?.Zone} meta=${JSON.stringify(Meta ?? {})}`
}

function instanceLine(
  node: string,
  { ID, Service, Kind, Port, SocketPath = '', Tags }: Line,
  statuses: readonly string[],
  mesh = '',
): string {
  return `instance ${node}/${ID} of ${Service} kind=${Kind} port=${Port}${SocketPath} tags=${Tags ?? []} status=${statuses} ${mesh}`
}
type Line = Pick<NodeService, 'ID' | 'Service' | 'Kind' | 'Port' | 'SocketPath' | 'Tags'>

/** The names that the `exported-services` entry has for the peer, including `*`. */
export function grantedNames(txn: ReadTxn, peer: string): string[] {
  return entries(txn, 'exported-services')
    .flatMap(({ Services }) => Services ?? [])
    .filter(({ Consumers }) => Consumers?.some(({ Peer }) => Peer === peer))
    .map(({ Name }) => Name)
}

export function exportedNames(txn: ReadTxn, peer: string): string[] {
  const granted = grantedNames(txn, peer)
  if (granted.includes('*')) {
    for (const { Service } of txn.prefix('services', '')) if (Service.Kind === '') granted.push(Service.Service)
    for (const { Name } of entries(txn, 'service-resolver')) granted.push(Name)
  }
  return sorted(granted).filter((name) => name !== '*' && name !== 'consul' && !name.endsWith('-sidecar-proxy'))
}

function protocolOf(txn: ReadTxn, service: string): unknown {
  const own = entries(txn, 'service-defaults').find(({ Name }) => same(Name, service))
  return own?.Protocol ?? entries(txn, 'proxy-defaults')[0]?.Config?.protocol ?? 'tcp'
}

/** What the cluster must have exported to `peer` once the stream is quiet. */
export function expectedImports(txn: ReadTxn, peer: string, datacenter: string): string[] {
  const [nodes, rows, checks] = [
    [...txn.prefix('nodes', '')],
    [...txn.prefix('services', '')],
    [...txn.prefix('checks', '')],
  ]
  const domain = `${[...txn.prefix('ca-config', '')][0]?.ClusterID}.consul`
  const roots = Array.from(txn.prefix('ca-roots', ''), ({ RootCert }) => RootCert)
  const lines = [`roots ${domain} ${roots}`]

  function add(node: string, checked: NodeService, shown: Line, mesh?: string): void {
    const statuses = checks
      .filter(({ Node, ServiceID }) => same(Node, node) && (ServiceID === '' || same(ServiceID, checked.ID)))
      .map(({ Status }) => Status)
    const worst = ['critical', 'warning', 'passing'].filter((status) => statuses.includes(status)).slice(0, 1)
    lines.push(nodeLine(nodes.find(({ Node }) => same(Node, node))!), instanceLine(node, shown, worst, mesh))
  }

  for (const name of exportedNames(txn, peer)) {
    for (const { Node, Service } of rows)
      if (Service.Kind === '' && same(Service.Service, name)) add(Node, Service, Service)
    const resolverOf = (service: string) => entries(txn, 'service-resolver').find(({ Name }) => same(Name, service))
    const isInMesh =
      resolverOf(name) !== undefined ||
      rows.some(({ Service }) =>
        same(Service.Connect.Native ? Service.Service : Service.Proxy.DestinationServiceName, name),
      ) ||
      [...txn.prefix('gateway-services', '')].some(
        ({ Service, GatewayKind }) => same(Service.Name, name) && GatewayKind === 'terminating-gateway',
      )
    const chain = new Set([name])
    for (const each of chain) chain.add(resolverOf(each)?.Redirect?.Service || each)
    const target = [...chain].at(-1)!
    const protocol = protocolOf(txn, name)
    // A chain with several protocols does not compile.
    if (!isInMesh || target === 'consul' || [...chain].some((each) => protocolOf(txn, each) !== protocol)) continue
    const identities = [`ns/default/dc/${datacenter}/svc/${name}`, `gateway/mesh/dc/${datacenter}`]
    if (protocol === 'tcp' && !same(target, name)) identities.push(`ns/default/dc/${datacenter}/svc/${target}`)
    const sni = `${name}.default.default.${peer}.external.${domain}`
    const mesh = `to=${name} ${sni} ${identities.map((path) => `spiffe://${domain}/${path}`)} ${protocol} virtual-ip=true`
    for (const [i, { Node, Service }] of rows.filter((row) => row.Service.Kind === 'mesh-gateway').entries()) {
      const sidecar = `${name}-sidecar-proxy`
      const shown: Line = {
        ID: `${sidecar}-instance-${i}`,
        Service: sidecar,
        Kind: 'connect-proxy',
        Port: Service.Port,
        Tags: [],
      }
      add(Node, Service, shown, mesh)
    }
  }
  return sorted(lines)
}

/** What the cluster has imported from `peer`, which must be its only one. */
export function actualImports(txn: ReadTxn, peer: string): string[] {
  const lines = Array.from(txn.prefix('imported-nodes', ''), nodeLine)
  for (const { TrustDomain, RootPEMs } of txn.prefix('peering-trust-bundles', ''))
    lines.push(`roots ${TrustDomain} ${RootPEMs}`)
  const checks = [...txn.prefix('imported-checks', '')]
  const allocated = [...txn.prefix('service-virtual-ips', '')].filter(({ Service }) => Service.Peer === peer)
  for (const { Node, Service } of txn.prefix('imported-services', '')) {
    const statuses = checks
      .filter((check) => same(check.Node, Node) && same(check.ServiceID, Service.ID))
      .map(({ Status }) => Status)
    const [meta, destination] = [Service.Connect.PeerMeta, Service.Proxy.DestinationServiceName]
    const offset = allocated.find((row) => same(row.Service.ServiceName.Name, destination))?.IP?.subarray(-3)
    const hasVirtualIp = Service.TaggedAddresses?.['consul-virtual']?.Address === `240.${offset?.join('.')}`
    const mesh = meta && `to=${destination} ${meta.SNI} ${meta.SpiffeID} ${meta.Protocol} virtual-ip=${hasVirtualIp}`
    lines.push(instanceLine(Node, Service, statuses, mesh))
  }
  return sorted(lines)
}
