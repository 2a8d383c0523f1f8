/**
 * Virtual addresses of services. None of this is in the log: every server of a cluster works it out while it applies
 * registrations and entries, once a leader since Consul 1.11 has said that all of them do. So the order in which numbers
 * are given out and come back is Consul's, to the letter. Source: Consul's agent/consul/state/catalog.go.
 */
import type { Index } from '../../../base/units.ts'
import type { NodeService } from '../../../model/catalog.ts'
import type { Result } from '../../../model/command.ts'
import type { ConfigEntry, PeeredServiceName, TerminatingGateway } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import { GATEWAY_VIRTUAL_IPS, VIRTUAL_IPS } from '../../../model/system-metadata.ts'
import type { ServiceVirtualIp } from '../../../model/virtual-ip.ts'
import { deepEqual } from '../catalog/same.ts'
import { raiseNodeCounters, raiseServiceCounters } from '../catalog/service-counters.ts'
import { raiseCounter } from '../engine/counters.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { configKey, serviceNamePrefix, virtualIpKey } from '../engine/tables.ts'
import { systemMetadata } from '../system-metadata.ts'

const COUNTER = 'service-virtual-ips'
/** The name of the address among an instance's others; behind a gateway there is one for each service. */
export const VIRTUAL = 'consul-virtual'
const WILDCARD = '*'

/** Of Go's 16 bytes, the last four are the number. */
const BYTES = 16
const NUMBER_AT = 12
const FIRST_OCTET = 240
/** 15.255.255.254: 240.0.0.0/4 has no more. */
const NUMBERS_MAX = 0x0fff_fffe

/** Entries that give the service of their name an address. */
const NAMING_KINDS = [
  ...['service-resolver', 'service-router', 'service-splitter', 'service-defaults', 'service-intentions'],
] as const

const isEnabled = (txn: ReadTxn) => Boolean(systemMetadata(txn, VIRTUAL_IPS))
const isEnabledAtGateways = (txn: ReadTxn) => Boolean(systemMetadata(txn, GATEWAY_VIRTUAL_IPS))

function moved(txn: WriteTxn, index: Index, peer: string): void {
  raiseCounter(txn, COUNTER, index)
  if (peer !== '') raiseCounter(txn, `${COUNTER}.imported`, index)
}

export function virtualIp(txn: ReadTxn, service: string, peer = ''): ServiceVirtualIp | undefined {
  return txn.get('service-virtual-ips', virtualIpKey(peer, service))
}

export function addressOf({ IP }: Pick<ServiceVirtualIp, 'IP'>): string {
  const [a = 0, ...others] = (IP ?? new Uint8Array(BYTES)).subarray(NUMBER_AT)
  return [FIRST_OCTET + a, ...others].join('.')
}

/** @throws ConsulError refused, when none is left */
function assign(txn: WriteTxn, index: Index, service: string, peer = ''): string {
  const known = virtualIp(txn, service, peer)
  if (known !== undefined) return addressOf(known)
  const freed = txn.get('free-virtual-ips', 'freed')
  let IP = freed?.IP ?? null
  if (freed !== undefined) txn.delete('free-virtual-ips', 'freed')
  else {
    IP = nextOf(txn.get('free-virtual-ips', 'counter')?.IP ?? null)
    txn.put('free-virtual-ips', { IP, IsCounter: true })
  }
  const Service = { ServiceName: { Name: service }, Peer: peer }
  txn.put('service-virtual-ips', { Service, IP, ManualIPs: null, CreateIndex: index, ModifyIndex: index })
  moved(txn, index, peer)
  return addressOf({ IP })
}

function nextOf(last: Uint8Array | null): Uint8Array {
  const next = new Uint8Array(BYTES).fill(0xff, NUMBER_AT - 2, NUMBER_AT)
  const view = new DataView(next.buffer)
  const number = last === null ? 0 : new DataView(last.buffer, last.byteOffset).getUint32(NUMBER_AT)
  if (number + 1 >= NUMBERS_MAX) {
    throw new ConsulError('refused', 'cannot allocate any more unique service virtual IPs')
  }
  view.setUint32(NUMBER_AT, number + 1)
  return next
}

/** Once nothing names the service any more. @param except a gateway that is about to let it go */
export function freeVirtualIp(txn: WriteTxn, index: Index, service: string, peer = '', except = ''): void {
  if (!isEnabled(txn)) return
  for (const { Service } of txn.by('services-by-name', serviceNamePrefix(service))) {
    if ((Service.PeerName ?? '') === peer) return
  }
  if (NAMING_KINDS.some((kind) => txn.get('config-entries', configKey(kind, service)) !== undefined)) return
  if (isEnabledAtGateways(txn)) {
    for (const { Gateway, GatewayKind } of txn.by('gateway-services-by-service', serviceNamePrefix(service))) {
      if (GatewayKind === 'terminating-gateway' && Gateway.Name !== except) return
    }
  }
  const row = virtualIp(txn, service, peer)
  if (row === undefined) return
  txn.delete('service-virtual-ips', virtualIpKey(peer, service))
  // One is remembered: what was given back before is never used again.
  txn.put('free-virtual-ips', { IP: row.IP, IsCounter: false })
  moved(txn, index, peer)
}

/** An instance as it is to be stored: with the address that its service has in the mesh. */
export function withVirtualIps(txn: WriteTxn, index: Index, service: NodeService): NodeService {
  const { Kind, PeerName = '' } = service
  const added: NonNullable<NodeService['TaggedAddresses']> = {}
  let isLookedAt = false
  if (Kind === 'connect-proxy' || service.Connect.Native) {
    const name = Kind === 'connect-proxy' ? service.Proxy.DestinationServiceName : service.Service
    if (name !== '' && isEnabled(txn)) {
      added[VIRTUAL] = { Address: assign(txn, index, name, PeerName), Port: service.Port }
    }
  }
  if (Kind === 'terminating-gateway' && PeerName === '' && isEnabledAtGateways(txn)) {
    const entry = txn.get('config-entries', configKey(Kind, service.Service)) as TerminatingGateway | undefined
    // With an entry that lists nothing, there is an empty map where there was none.
    if (entry !== undefined) isLookedAt = true
    Object.assign(added, behindGateway(txn, index, entry))
  }
  if (!isLookedAt && Object.keys(added).length === 0) return service
  return { ...service, TaggedAddresses: { ...service.TaggedAddresses, ...added } }
}

/** Whether an instance was written before its service could have an address: written once more, it gets one. */
export function lacksVirtualIps(txn: ReadTxn, service: NodeService): boolean {
  const { Kind, Connect, TaggedAddresses, PeerName = '' } = service
  const has = (name: string) => TaggedAddresses?.[name] !== undefined
  if (Kind === 'terminating-gateway') {
    if (PeerName !== '' || !isEnabledAtGateways(txn)) return false
    const entry = txn.get('config-entries', configKey(Kind, service.Service)) as TerminatingGateway | undefined
    return entry?.Services?.some(({ Name }) => !has(`${VIRTUAL}:${Name}`)) ?? false
  }
  const isMeant = Kind === 'connect-proxy' ? service.Proxy.DestinationServiceName !== '' : Connect.Native
  return isMeant && !has(VIRTUAL) && isEnabled(txn)
}

function behindGateway(txn: WriteTxn, index: Index, entry: TerminatingGateway | undefined) {
  const services = entry?.Services ?? []
  return Object.fromEntries(
    services.map(({ Name }) => [`${VIRTUAL}:${Name}`, { Address: assign(txn, index, Name), Port: 0 }]),
  )
}

/** To be called before the entry is put, and before the gateway's services are. */
export function assignToEntry(txn: WriteTxn, index: Index, entry: ConfigEntry): void {
  if (entry.Kind === 'terminating-gateway') {
    if (isEnabledAtGateways(txn)) updateGatewayInstances(txn, index, entry)
  } else if (isEnabled(txn) && namesService(entry)) assign(txn, index, entry.Name)
}

export function namesService({ Kind, Name }: ConfigEntry): boolean {
  if (!(NAMING_KINDS as readonly string[]).includes(Kind)) return false
  return Kind !== 'service-intentions' || !Name.includes(WILDCARD)
}

function updateGatewayInstances(txn: WriteTxn, index: Index, entry: TerminatingGateway): void {
  const before = txn.get('config-entries', configKey(entry.Kind, entry.Name)) as TerminatingGateway | undefined
  if (before !== undefined && deepEqual(before.Services, entry.Services)) return
  const addresses = behindGateway(txn, index, entry)
  for (const row of [...txn.by('services-by-name', serviceNamePrefix(entry.Name))]) {
    const own = Object.entries(row.Service.TaggedAddresses ?? {}).filter(([name]) => !name.startsWith(`${VIRTUAL}:`))
    const TaggedAddresses = { ...Object.fromEntries(own), ...addresses }
    // An empty map is taken for a change each time, as in Consul.
    const isEmpty = Object.keys(TaggedAddresses).length === 0
    if (!isEmpty && deepEqual(TaggedAddresses, row.Service.TaggedAddresses)) continue
    // Consul's copy of a row has lists and maps where the row has none, and it is compared with what is registered next.
    const { Tags, Meta } = row.Service
    const changed = { ...row.Service, Tags: Tags ?? [], Meta: Meta ?? {}, TaggedAddresses, ModifyIndex: index }
    txn.put('services', { ...row, Service: changed })
    raiseCounter(txn, 'services', index)
    raiseServiceCounters(txn, index, changed)
    raiseNodeCounters(txn, index, row.Node)
  }
  for (const { Name } of before?.Services ?? []) {
    if (`${VIRTUAL}:${Name}` in addresses || isInMesh(txn, Name)) continue
    freeVirtualIp(txn, index, Name, '', entry.Name)
  }
}

/** By a proxy, or a gateway that runs; also by the one that is about to let the service go. */
function isInMesh(txn: ReadTxn, service: string): boolean {
  for (const _proxy of txn.by('services-by-destination', serviceNamePrefix(service))) return true
  for (const { Gateway, GatewayKind } of txn.by('gateway-services-by-service', serviceNamePrefix(service))) {
    if (GatewayKind !== 'terminating-gateway') continue
    for (const _instance of txn.by('services-by-name', serviceNamePrefix(Gateway.Name))) return true
  }
  return false
}

/** Whose addresses of an operator's own would be this service's. */
export function manualVirtualIpLosers(txn: ReadTxn, service: string, given: readonly string[]): PeeredServiceName[] {
  return [...txn.prefix('service-virtual-ips', '')]
    .filter(
      ({ Service, ManualIPs }) => Service.ServiceName.Name !== service && ManualIPs?.some((ip) => given.includes(ip)),
    )
    .map(({ Service }) => Service)
}

/** An operator's own addresses of a service; other services lose them. */
export function applyManualVirtualIps(txn: WriteTxn, index: Index, { Service, ManualIPs }: ServiceVirtualIp): Result {
  const name = Service.ServiceName.Name
  const given = new Set(ManualIPs)
  for (const row of [...txn.prefix('service-virtual-ips', '')]) {
    const left = row.ManualIPs?.filter((address) => !given.has(address)) ?? []
    if (row.Service.ServiceName.Name === name || left.length === (row.ManualIPs?.length ?? 0)) continue
    txn.put('service-virtual-ips', { ...row, ManualIPs: left.length === 0 ? null : left, ModifyIndex: index })
  }
  const row = virtualIp(txn, name, Service.Peer)
  // What is undone for an unknown service is nothing but what was taken from others.
  if (row === undefined) return { kind: 'failed', message: `service "${name}" has no virtual address` }
  txn.put('service-virtual-ips', { ...row, ManualIPs, ModifyIndex: index })
  moved(txn, index, Service.Peer)
  return { kind: 'done' }
}
