/**
 * Reads what a cluster exports to one peer, and builds the resources from it. Source: Consul's
 * agent/consul/state/peering.go and agent/grpc-external/services/peerstream/subscription_manager.go.
 */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Node, NodeService, ServiceRow } from '../../model/catalog/catalog.ts'
import type { CheckStatus } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { NO_CONNECT, NO_SERVICE, type PeeringServiceMeta } from '../../model/catalog/service.ts'
import { WILDCARD } from '../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../model/errors.ts'
import { NO_PROXY } from '../../model/mesh/proxy.ts'
import type { Peering, PeeringTrustBundle } from '../../model/peering/peering.ts'
import { compileChain, DEFAULT_NAMESPACE, isHttpLike } from '../discovery-chain/discovery-chain.ts'
import { meshIdText, trustDomainOf } from '../mesh/ids.ts'
import { instanceOf } from '../store/catalog/health-reads.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { CA_CONFIG_KEY, configKey, fold, serviceNamePrefix } from '../store/engine/tables.ts'
import { CHAIN_KINDS, chainEntries, entriesOf, protocolOf } from '../store/mesh/chain-entries.ts'
import { rootsAndConfig } from '../store/mesh/connect-ca.ts'
import { gatewaysOf } from '../store/mesh/gateway-services.ts'
import { readIndex } from '../store/read-indexes.ts'
import {
  overallCheck,
  overallStatus,
  serviceOfSidecar,
  sharedNode,
  sharedService,
  sidecarNameOf,
} from './shared-rows.ts'

const CONSUL_SERVICE = 'consul'
const PARTITION = 'default'
/** Joining an instance with its node and checks. */
export const INSTANCE_UNITS = 5

/** What the `exported-services` entry grants to a peer. */
export interface Selection {
  wildcard: boolean
  /** By lower-case name. */
  named: ReadonlyMap<string, string>
}

export function selectionFor(txn: ReadTxn, peer: string): Selection {
  const named = new Map<string, string>()
  for (const { Services } of entriesOf(txn, 'exported-services')) {
    for (const { Name, Consumers } of Services ?? []) {
      if (Consumers?.some(({ Peer }) => Peer === peer)) named.set(fold(Name), Name)
    }
  }
  return { wildcard: named.delete(WILDCARD), named }
}

/** The servers' own service is never exported, nor is a name that would collide with a synthetic sidecar. */
export function selects({ wildcard, named }: Selection, name: string): boolean {
  const key = fold(name)
  return (wildcard || named.has(key)) && key !== CONSUL_SERVICE && serviceOfSidecar(name) === undefined
}

/** An instance as stored. Rows are immutable, so their identity tells whether it has changed. */
export interface LocalInstance {
  node: Node
  service: NodeService
  status: CheckStatus | undefined
}

export function localInstance(txn: ReadTxn, row: ServiceRow): LocalInstance {
  const { Node, Service, Checks } = instanceOf(txn, row)
  return { node: Node, service: Service, status: overallStatus(Checks) }
}

/**
 * Compares rows by identity, not by value. A node that changed and changed back must be sent again, because the peer
 * may have received the version in between with another service.
 */
export function sameInstances(a: readonly LocalInstance[], b: readonly LocalInstance[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ node, service, status }, i) => {
      const other = b[i]!
      return node === other.node && service === other.service && status === other.status
    })
  )
}

/** Lists the instances of a service that are neither proxies nor gateways. */
export function* ordinaryInstances(txn: ReadTxn, name: string): Slices<LocalInstance[]> {
  const found: LocalInstance[] = []
  const slice = new SliceCounter()
  for (const row of txn.by('services-by-name', serviceNamePrefix(name))) {
    if (row.Service.Kind === '') found.push(localInstance(txn, row))
    if (slice.full(INSTANCE_UNITS)) yield
  }
  return found
}

export function exportedInstance({ node, service, status }: LocalInstance): CheckServiceNode {
  const Checks = status === undefined ? [] : [overallCheck(node.Node, service, status)]
  return { Node: sharedNode(node), Service: sharedService(service), Checks }
}

/** The service's name in its router, splitter or resolver, if it has one. */
export function chainNameOf(txn: ReadTxn, name: string): string | undefined {
  for (const kind of CHAIN_KINDS) {
    const entry = txn.get('config-entries', configKey(kind, name))
    if (entry !== undefined) return entry.Name
  }
  return undefined
}

function isInMesh(txn: ReadTxn, name: string): boolean {
  for (const _endpoint of txn.by('services-by-destination', serviceNamePrefix(name))) return true
  for (const { GatewayKind } of gatewaysOf(txn, name)) if (GatewayKind === 'terminating-gateway') return true
  return chainNameOf(txn, name) !== undefined
}

/** Undefined until the CA is initialized. */
export function trustDomainIn(txn: ReadTxn): string | undefined {
  const clusterId = txn.get('ca-config', CA_CONFIG_KEY)?.ClusterID
  return clusterId ? trustDomainOf(clusterId) : undefined
}

/** Describes how a peer reaches a service through the mesh gateways. Undefined if it cannot. */
export function peerMetaOf(
  txn: ReadTxn,
  service: string,
  peer: string,
  datacenter: string,
): PeeringServiceMeta | undefined {
  const host = trustDomainIn(txn)
  if (host === undefined || !isInMesh(txn, service)) return undefined
  const namespace = DEFAULT_NAMESPACE
  const identity = (name: string, at: string) =>
    meshIdText({ kind: 'service', host, partition: PARTITION, namespace, datacenter: at, service: name })
  try {
    const request = { service, namespace, datacenter, useInDatacenter: datacenter, trustDomain: host }
    const targets = Object.values(compileChain(request, chainEntries(txn, service)).Targets ?? {})
    if (targets.some(({ Service }) => Service === CONSUL_SERVICE)) return undefined
    const Protocol = protocolOf(txn, service)
    // The gateway terminates TLS for HTTP. It is always listed, so that a change of protocol breaks no connection.
    const gateway = meshIdText({ kind: 'mesh-gateway', host, partition: PARTITION, datacenter })
    const identities = new Set([identity(service, datacenter), gateway])
    if (!isHttpLike(Protocol)) {
      for (const target of targets.sort((a, b) => (a.ID < b.ID ? -1 : 1))) {
        if (!target.Peer) identities.add(identity(target.Service, target.Datacenter))
      }
    }
    return {
      SNI: [`${service}.${namespace}.${PARTITION}.${peer}.external.${host}`],
      SpiffeID: [...identities],
      Protocol,
    }
  } catch (error) {
    // A chain that does not compile routes nothing.
    if (error instanceof ConsulError) return undefined
    throw error
  }
}

/** The synthetic sidecars of a mesh service: one per mesh gateway, with that gateway's address and health. */
export function sidecarInstances(
  name: string,
  PeerMeta: PeeringServiceMeta,
  gateways: readonly LocalInstance[],
): CheckServiceNode[] {
  return gateways.map(({ node, service, status }, i) => {
    const { Address, TaggedAddresses, Port, SocketPath, Weights } = sharedService(service)
    const sidecar: NodeService = {
      ...NO_SERVICE,
      Kind: 'connect-proxy',
      ID: `${sidecarNameOf(name)}-instance-${i}`,
      Service: sidecarNameOf(name),
      Address,
      TaggedAddresses,
      Port,
      Weights,
      ...(SocketPath === undefined ? undefined : { SocketPath }),
      Proxy: { ...NO_PROXY, DestinationServiceName: name, DestinationServiceID: `${name}-instance-${i}` },
      Connect: { ...NO_CONNECT, PeerMeta },
    }
    const Checks = status === undefined ? [] : [overallCheck(node.Node, sidecar, status)]
    return { Node: sharedNode(node), Service: sidecar, Checks }
  })
}

/** Undefined until the CA has a root. Adds the roots and the trust domain to the watch set. */
export function exportedTrustBundle(txn: ReadTxn, { Partition }: Peering): PeeringTrustBundle | undefined {
  readIndex(txn, 'trust domain', '')
  const TrustDomain = trustDomainIn(txn)
  const RootPEMs = rootsAndConfig(txn).roots.map(({ RootCert }) => RootCert)
  if (TrustDomain === undefined || RootPEMs.length === 0) return undefined
  return {
    TrustDomain,
    PeerName: '',
    Partition: '',
    RootPEMs,
    ExportedPartition: Partition,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}
