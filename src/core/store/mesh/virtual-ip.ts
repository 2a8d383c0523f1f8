/**
 * Allocates virtual IPs for services. Allocations are not in the Raft log: each server derives them while applying
 * registrations and config entries, once a leader (Consul 1.11 or later) has enabled the feature. The order of
 * allocation and reuse must therefore match Consul's exactly. Source: Consul's agent/consul/state/catalog.go.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { GATEWAY_VIRTUAL_IPS, VIRTUAL_IPS } from '../../../model/cluster/system-metadata.ts'
import type { Result } from '../../../model/command.ts'
import type { ConfigEntry, PeeredServiceName, TerminatingGateway } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { ServiceVirtualIp } from '../../../model/mesh/virtual-ip.ts'
import {
  DEFAULT_RANGES,
  numbersEndOf,
  parseRange,
  RANGES_KEY,
  type VirtualRanges,
} from '../../../model/mesh/virtual-ranges.ts'
import { deepEqual } from '../catalog/same.ts'
import { raiseNodeIndexes, raiseServiceIndexes } from '../catalog/service-indexes.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { raiseTableIndex } from '../engine/table-indexes.ts'
import { configKey, serviceNamePrefix, virtualIpKey } from '../engine/tables.ts'
import { ROW_WRITE } from '../engine/write-costs.ts'
import { systemMetadata } from '../system-metadata.ts'
import { forEachService } from './each-service.ts'
import { mappingsInConsul } from './gateway-services.ts'

export const VIRTUAL_IP_INDEX_KEY = 'service-virtual-ips'
const IMPORTED_INDEX_KEY = `${VIRTUAL_IP_INDEX_KEY}.imported`
/** The tagged address that holds the virtual IP. A terminating gateway has one per service, with the name as suffix. */
export const VIRTUAL_TAG = 'consul-virtual'
const WILDCARD = '*'

/** Virtual IPs are stored as an offset into their network, in the last four of the 16 bytes of a Go net.IP. */
const BYTES = 16
const NUMBER_AT = 12

/** Config entry kinds that allocate a virtual IP for the service that they name. */
const NAMING_KINDS = [
  ...['service-resolver', 'service-router', 'service-splitter', 'service-defaults', 'service-intentions'],
] as const

const isEnabled = (txn: ReadTxn) => Boolean(systemMetadata(txn, VIRTUAL_IPS))
const isEnabledAtGateways = (txn: ReadTxn) => Boolean(systemMetadata(txn, GATEWAY_VIRTUAL_IPS))

function raiseIndexes(txn: WriteTxn, index: Index, peer: string): void {
  raiseTableIndex(txn, VIRTUAL_IP_INDEX_KEY, index)
  if (peer !== '') raiseTableIndex(txn, IMPORTED_INDEX_KEY, index)
}

export function virtualIp(txn: ReadTxn, service: string, peer = ''): ServiceVirtualIp | undefined {
  return txn.get('service-virtual-ips', virtualIpKey(peer, service))
}

/** Returns the local services that have a virtual IP, with or without instances. */
export function virtualServices(txn: ReadTxn): string[] {
  return Array.from(txn.prefix('service-virtual-ips', serviceNamePrefix('')), ({ Service }) => Service.ServiceName.Name)
}

/** Lists the imported services that have a virtual IP, by peer and name. */
export function importedMeshServices(txn: ReadTxn): { Index: Index; Services: PeeredServiceName[] } {
  const all = Array.from(txn.prefix('service-virtual-ips', ''), ({ Service }) => Service)
  return { Index: txn.tableIndex(IMPORTED_INDEX_KEY), Services: all.filter(({ Peer }) => Peer !== '') }
}

export function virtualRanges(txn: ReadTxn): VirtualRanges {
  const stored = systemMetadata(txn, RANGES_KEY)
  return stored === undefined ? DEFAULT_RANGES : JSON.parse(stored)
}

/** 0 if the networks were never changed. */
export const rangesIndex = (txn: ReadTxn): Index => txn.tableIndex(RANGES_KEY)

const numberOf = (IP: Uint8Array | null | undefined) =>
  IP ? new DataView(IP.buffer, IP.byteOffset).getUint32(NUMBER_AT) : 0

export const highestNumber = (txn: ReadTxn): number => numberOf(txn.get('free-virtual-ips', 'counter')?.IP)

/** @returns "" for IPv6 unless the datacenter is dual stack */
export function addressOf(
  txn: ReadTxn,
  { IP }: Pick<ServiceVirtualIp, 'IP'>,
  family: keyof VirtualRanges = 'v4',
): string {
  return parseRange(virtualRanges(txn)[family])?.addressOf(numberOf(IP)) ?? ''
}

/** @throws ConsulError refused, if the range is exhausted */
function assign(txn: WriteTxn, index: Index, service: string, peer = ''): string {
  const existing = virtualIp(txn, service, peer)
  if (existing !== undefined) return addressOf(txn, existing)
  const freed = txn.get('free-virtual-ips', 'freed')
  let IP = freed?.IP ?? null
  if (freed !== undefined) txn.delete('free-virtual-ips', 'freed')
  else {
    IP = nextOf(txn)
    txn.put('free-virtual-ips', { IP, IsCounter: true })
  }
  const Service = { ServiceName: { Name: service }, Peer: peer }
  txn.put('service-virtual-ips', { Service, IP, ManualIPs: null, CreateIndex: index, ModifyIndex: index })
  raiseIndexes(txn, index, peer)
  return addressOf(txn, { IP })
}

function nextOf(txn: ReadTxn): Uint8Array {
  const next = new Uint8Array(BYTES).fill(0xff, NUMBER_AT - 2, NUMBER_AT)
  const view = new DataView(next.buffer)
  const number = highestNumber(txn)
  if (number + 1 >= numbersEndOf(virtualRanges(txn))) {
    throw new ConsulError('refused', 'cannot allocate any more unique service virtual IPs')
  }
  view.setUint32(NUMBER_AT, number + 1)
  return next
}

/**
 * Frees a service's virtual IP if nothing refers to the service any more. @param except a gateway that is about to
 * unlink it
 */
export function freeVirtualIp(txn: WriteTxn, index: Index, service: string, peer = '', except = ''): void {
  for (const { Service } of txn.by('services-by-name', serviceNamePrefix(service))) {
    if ((Service.PeerName ?? '') === peer) return
  }
  const row = virtualIp(txn, service, peer)
  if (row === undefined || keepsVirtualIp(txn, service, except)) return
  txn.delete('service-virtual-ips', virtualIpKey(peer, service))
  // The free list holds a single address, so one freed earlier is never reused.
  txn.put('free-virtual-ips', { IP: row.IP, IsCounter: false })
  raiseIndexes(txn, index, peer)
}

/** Whether a virtual IP outlives the service's instances. As in Consul, local entries also keep those of peers. */
export function keepsVirtualIp(txn: ReadTxn, service: string, except = ''): boolean {
  if (!isEnabled(txn)) return true
  if (NAMING_KINDS.some((kind) => txn.get('config-entries', configKey(kind, service)) !== undefined)) return true
  if (!isEnabledAtGateways(txn)) return false
  for (const { Gateway, GatewayKind } of mappingsInConsul(txn, service)) {
    if (GatewayKind === 'terminating-gateway' && Gateway.Name !== except) return true
  }
  return false
}

type Addresses = NonNullable<NodeService['TaggedAddresses']>

/** Returns the instance with the virtual IPs added to its tagged addresses. */
export function* withVirtualIps(txn: WriteTxn, index: Index, service: NodeService): Slices<NodeService> {
  const { Kind, PeerName = '' } = service
  const name = Kind === 'connect-proxy' ? service.Proxy.DestinationServiceName : service.Service
  const isEndpoint = (Kind === 'connect-proxy' || service.Connect.Native) && name !== '' && isEnabled(txn)
  const entry =
    Kind === 'terminating-gateway' && PeerName === '' && isEnabledAtGateways(txn)
      ? (txn.get('config-entries', configKey(Kind, service.Service)) as TerminatingGateway | undefined)
      : undefined
  // An entry without services turns nil tagged addresses into an empty map.
  if (!isEndpoint && entry === undefined) return service
  const TaggedAddresses: Addresses = { ...service.TaggedAddresses }
  if (isEndpoint) TaggedAddresses[VIRTUAL_TAG] = { Address: assign(txn, index, name, PeerName), Port: service.Port }
  if (entry !== undefined) yield* addGatewayAddresses(txn, index, entry, TaggedAddresses)
  return { ...service, TaggedAddresses }
}

/**
 * Whether an instance was registered before virtual IPs were enabled, or their network changed. Registering it again
 * assigns them.
 */
export function lacksVirtualIps(txn: ReadTxn, service: NodeService): boolean {
  const { Kind, Connect, TaggedAddresses, PeerName = '' } = service
  const has = (tag: string, name: string) => {
    const address = TaggedAddresses?.[tag]?.Address
    const row = rangesIndex(txn) === 0 ? undefined : virtualIp(txn, name, PeerName)
    return row === undefined ? address !== undefined : address === addressOf(txn, row)
  }
  if (Kind === 'terminating-gateway') {
    if (PeerName !== '' || !isEnabledAtGateways(txn)) return false
    const entry = txn.get('config-entries', configKey(Kind, service.Service)) as TerminatingGateway | undefined
    return entry?.Services?.some(({ Name }) => !has(`${VIRTUAL_TAG}:${Name}`, Name)) ?? false
  }
  const isMeshEndpoint = Kind === 'connect-proxy' ? service.Proxy.DestinationServiceName !== '' : Connect.Native
  const name = Kind === 'connect-proxy' ? service.Proxy.DestinationServiceName : service.Service
  return isMeshEndpoint && !has(VIRTUAL_TAG, name) && isEnabled(txn)
}

function* addGatewayAddresses(txn: WriteTxn, index: Index, entry: TerminatingGateway, to: Addresses): Slices<void> {
  for (const { Name } of entry.Services ?? []) {
    to[`${VIRTUAL_TAG}:${Name}`] = { Address: assign(txn, index, Name), Port: 0 }
    if (txn.slice.full(ROW_WRITE)) yield
  }
}

/**
 * Assigns virtual IPs to the services that a config entry names. Must be called before the entry and its gateway
 * mappings are stored.
 */
export function* assignToEntry(txn: WriteTxn, index: Index, entry: ConfigEntry): Slices<void> {
  if (entry.Kind === 'terminating-gateway') {
    if (isEnabledAtGateways(txn)) yield* updateGatewayInstances(txn, index, entry)
  } else if (isEnabled(txn) && namesService(entry)) assign(txn, index, entry.Name)
}

export function namesService({ Kind, Name }: ConfigEntry): boolean {
  if (!(NAMING_KINDS as readonly string[]).includes(Kind)) return false
  return Kind !== 'service-intentions' || !Name.includes(WILDCARD)
}

function* updateGatewayInstances(txn: WriteTxn, index: Index, entry: TerminatingGateway): Slices<void> {
  const before = txn.get('config-entries', configKey(entry.Kind, entry.Name)) as TerminatingGateway | undefined
  if (before !== undefined && deepEqual(before.Services, entry.Services)) return
  const addresses: Addresses = {}
  yield* addGatewayAddresses(txn, index, entry, addresses)
  for (const row of [...txn.by('services-by-name', serviceNamePrefix(entry.Name))]) {
    if (txn.slice.full(ROW_WRITE + (entry.Services?.length ?? 0))) yield
    const own = Object.entries(row.Service.TaggedAddresses ?? {}).filter(([tag]) => !tag.startsWith(`${VIRTUAL_TAG}:`))
    const TaggedAddresses = Object.assign(Object.fromEntries(own), addresses)
    // As in Consul, an empty map always counts as a change.
    const isEmpty = !entry.Services?.length && own.length === 0
    if (!isEmpty && deepEqual(TaggedAddresses, row.Service.TaggedAddresses)) continue
    // Consul's copy of the row has empty lists and maps in place of nil, which affects the comparison with the next
    // registration.
    const { Tags, Meta } = row.Service
    const changed = { ...row.Service, Tags: Tags ?? [], Meta: Meta ?? {}, TaggedAddresses, ModifyIndex: index }
    txn.put('services', { ...row, Service: changed })
    raiseTableIndex(txn, 'services', index)
    raiseServiceIndexes(txn, index, changed)
    raiseNodeIndexes(txn, index, row.Node)
  }
  yield* forEachService(before?.Services ?? [], ({ Name }) => {
    if (`${VIRTUAL_TAG}:${Name}` in addresses || isInMesh(txn, Name)) return
    freeVirtualIp(txn, index, Name, '', entry.Name)
  })
}

/** Whether the service has a proxy or a running terminating gateway, including the one that is about to unlink it. */
function isInMesh(txn: ReadTxn, service: string): boolean {
  for (const _proxy of txn.by('services-by-destination', serviceNamePrefix(service))) return true
  for (const { Gateway, GatewayKind } of mappingsInConsul(txn, service)) {
    if (GatewayKind !== 'terminating-gateway') continue
    for (const _instance of txn.by('services-by-name', serviceNamePrefix(Gateway.Name))) return true
  }
  return false
}

/** Returns the other services that currently hold one of these manual virtual IPs. */
export function manualVirtualIpHolders(txn: ReadTxn, service: string, given: readonly string[]): PeeredServiceName[] {
  return [...txn.prefix('service-virtual-ips', '')]
    .filter(
      ({ Service, ManualIPs }) => Service.ServiceName.Name !== service && ManualIPs?.some((ip) => given.includes(ip)),
    )
    .map(({ Service }) => Service)
}

/** Sets a service's manual virtual IPs, removing them from any other service. */
export function* applyManualVirtualIps(
  txn: WriteTxn,
  index: Index,
  { Service, ManualIPs }: ServiceVirtualIp,
): Slices<Result> {
  const name = Service.ServiceName.Name
  const given = new Set(ManualIPs)
  for (const row of txn.prefix('service-virtual-ips', '')) {
    if (txn.slice.full()) yield
    const remaining = row.ManualIPs?.filter((address) => !given.has(address)) ?? []
    if (row.Service.ServiceName.Name === name || remaining.length === (row.ManualIPs?.length ?? 0)) continue
    txn.put('service-virtual-ips', { ...row, ManualIPs: remaining.length === 0 ? null : remaining, ModifyIndex: index })
  }
  const row = virtualIp(txn, name, Service.Peer)
  // Failing rolls back the removals from other services.
  if (row === undefined) return { kind: 'failed', message: `service "${name}" has no virtual IP` }
  txn.put('service-virtual-ips', { ...row, ManualIPs, ModifyIndex: index })
  raiseIndexes(txn, index, Service.Peer)
  return { kind: 'done' }
}
