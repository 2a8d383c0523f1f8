/** Short forms of the commands that peering tests and simulations apply. */
import type { Store } from '../../core/store/store.ts'
import { sampleMeshRows } from '../../core/store/testing/mesh-samples.ts'
import type { Node, NodeService } from '../../model/catalog/catalog.ts'
import { type HealthCheck, NO_CHECK } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { node as nodeStruct } from '../../model/catalog/node.ts'
import { nodeService } from '../../model/catalog/service.ts'
import { GATEWAY_VIRTUAL_IPS, VIRTUAL_IPS } from '../../model/cluster/system-metadata.ts'
import type { Command } from '../../model/command.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { type DeepPartial, withDefaults } from '../../model/fields.ts'
import { DELETING, NO_PEERING, PENDING, type Peering } from '../../model/peering/peering.ts'

export const uuidOf = (n: number): string => `00000000-0000-4000-8000-${String(n).padStart(12, '0')}`

type PartialEntry = Parameters<typeof completeEntry>[0]
type PartialService = DeepPartial<NodeService> & { Service: string }

/** @param status that of its service check; null for none */
export function instance(
  node: string | (DeepPartial<Node> & { Node: string }),
  service: string | PartialService,
  status: string | null = 'passing',
): CheckServiceNode {
  const Node = withDefaults(nodeStruct, { Address: '10.0.0.1', ...(typeof node === 'string' ? { Node: node } : node) })
  const given = typeof service === 'string' ? { Service: service } : service
  const Service = withDefaults(nodeService, { ID: given.Service, Port: 80, ...given })
  const Checks = status === null ? [] : [check(Node.Node, `service:${Service.ID}`, status, { ServiceID: Service.ID })]
  return { Node, Service, Checks }
}

export function check(Node: string, CheckID: string, Status: string, fields: Partial<HealthCheck> = {}): HealthCheck {
  return { ...NO_CHECK, Node, CheckID, Name: CheckID, Status, ...fields }
}

export function sidecarOf(name: string, fields: DeepPartial<NodeService> = {}): PartialService {
  return { Kind: 'connect-proxy', Service: `${name}-sidecar-proxy`, Proxy: { DestinationServiceName: name }, ...fields }
}

export function register({ Node: node, Service, Checks }: CheckServiceNode): Command {
  const { ID, Node, Address, Datacenter, TaggedAddresses, Meta: NodeMeta, Locality } = node
  return {
    type: 'Register',
    body: { ID, Node, Address, Datacenter, TaggedAddresses, NodeMeta, Service, Checks, ...(Locality && { Locality }) },
  }
}

export function setCheck(Check: HealthCheck): Command {
  return { type: 'Register', body: { Node: Check.Node, Address: '10.0.0.1', SkipNodeUpdate: true, Check } }
}

export function deregister(Node: string, what: { ServiceID?: string; CheckID?: string } = {}): Command {
  return { type: 'Deregister', body: { Node, ...what } }
}

export function setEntry(entry: PartialEntry): Command {
  return { type: 'ConfigEntry', body: { Op: 'upsert', Datacenter: '', Entry: completeEntry(entry) } }
}

export function deleteEntry(entry: PartialEntry): Command {
  return { type: 'ConfigEntry', body: { Op: 'delete', Datacenter: '', Entry: completeEntry(entry) } }
}

/** @param byPeer the names that are exported to each peer */
export function setExports(byPeer: Record<string, readonly string[]>): Command {
  const Services = Object.entries(byPeer).flatMap(([Peer, names]) =>
    names.map((Name) => ({ Name, Consumers: [{ Peer }] })),
  )
  return setEntry({ Kind: 'exported-services', Name: 'default', Services })
}

/** @param PeerServerAddresses makes it the dialing side */
export function peeringRow(Name: string, ID: string, PeerServerAddresses: string[] | null = null): Peering {
  return { ...NO_PEERING, ID, Name, State: PENDING, PeerServerAddresses }
}

export function writePeering(Peering: Peering): Command {
  return { type: 'PeeringWrite', body: { Peering, SecretsRequest: null } }
}

export function deletePeering(peering: Peering): Command {
  return writePeering({ ...peering, State: DELETING, DeletedAt: { Seconds: 1, Nanos: 0 } })
}

/** What a first leader writes: virtual IPs are enabled, and the cluster has an ID. */
export function initialize(ClusterID: string): Command[] {
  const enable = (Key: string): Command => ({
    type: 'SystemMetadata',
    body: { Op: 'upsert', Entry: { Key, Value: 'true', CreateIndex: 0, ModifyIndex: 0 } },
  })
  const Config = { ...sampleMeshRows()['ca-config'][0]!, ClusterID, CreateIndex: 0, ModifyIndex: 0 }
  return [
    enable(VIRTUAL_IPS),
    enable(GATEWAY_VIRTUAL_IPS),
    { type: 'ConnectCA', body: { ...NO_CA_REQUEST, Op: 'set-config', Config } },
  ]
}

/** @param store has the roots to replace, if there are any */
export function setRoots(pems: readonly string[], store?: Store): Command {
  const Index = store?.read((txn) => txn.tableIndex('connect-ca-roots')) ?? 0
  const [sample] = sampleMeshRows()['ca-roots']
  const Roots = pems.map((RootCert, i) => ({ ...sample!, ID: `0${i}`, RootCert, Active: i === 0 }))
  return { type: 'ConnectCA', body: { ...NO_CA_REQUEST, Op: 'set-roots', Index, Roots } }
}

const NO_CA_REQUEST = { Datacenter: '', Index: 0, Roots: null, Config: null, ProviderState: null }
