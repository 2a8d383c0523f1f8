/**
 * Maintains the mapping of services to gateways, derived from gateway config entries and, for "*", from the registered
 * instances. A restore rebuilds the table, unless the snapshot has it (wire/archive/gateway-mappings.ts).
 * Source: Consul's
 * agent/consul/state/catalog.go, from `updateGatewayServices` on.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { KEEP_LISTED_SERVICES } from '../../../model/cluster/system-metadata.ts'
import {
  type ConfigEntry,
  type IngressGateway,
  type ServiceDefaults,
  type TerminatingGateway,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import type { GatewayService, MappingRow } from '../../../model/mesh/gateway.ts'
import { deepEqual } from '../catalog/same.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { raiseTableIndex } from '../engine/table-indexes.ts'
import { configKey, configPrefix, gatewayServiceKey, serviceNamePrefix } from '../engine/tables.ts'
import { ROW_WRITE } from '../engine/write-costs.ts'
import { systemMetadata } from '../system-metadata.ts'
import { forEachService } from './each-service.ts'

export const GATEWAY_INDEX_KEY = 'gateway-services'
/** The servers' own service, which "*" never matches. */
const CONSUL_SERVICE = 'consul'

/** Must be called before the entry is stored: if its services or listeners are unchanged, nothing is rebuilt. */
export function* updateGateway(txn: WriteTxn, index: Index, entry: IngressGateway | TerminatingGateway): Slices<void> {
  const before = txn.get('config-entries', configKey(entry.Kind, entry.Name))
  if (before !== undefined && deepEqual(listed(before as typeof entry), listed(entry))) return
  yield* deleteGateway(txn, index, entry.Name)
  for (const mapping of mappingsOf(txn, entry)) {
    if (mapping.Service.Name === WILDCARD) yield* addAllServices(txn, index, mapping)
    putMapping(txn, index, mapping)
    if (txn.slice.full(ROW_WRITE)) yield
  }
  raiseTableIndex(txn, GATEWAY_INDEX_KEY, index)
}

export function* deleteGateway(txn: WriteTxn, index: Index, gateway: string): Slices<void> {
  yield* forEachService([...gatewayMappings(txn, gateway)], (row) => txn.delete('gateway-services', keyOf(row)))
  raiseTableIndex(txn, GATEWAY_INDEX_KEY, index)
}

/** Adds the service to wildcard gateways. Called before an instance is stored. */
export function addInstanceToGateways(txn: WriteTxn, index: Index, service: NodeService): void {
  const isProxy = service.Kind === 'connect-proxy'
  const pending = isProxy || service.Connect.Native ? { inMesh: true } : { outOfMesh: true }
  if (service.Kind === '' && service.Service !== CONSUL_SERVICE) {
    addToWildcards(txn, index, service.Service, 'service', pending)
    setServiceKind(txn, index, service.Service, 'service')
  }
  if (isProxy) addToWildcards(txn, index, service.Proxy.DestinationServiceName, 'service', pending)
  else if (service.Connect.Native) addToWildcards(txn, index, service.Service, 'service', pending)
}

/** Removes wildcard mappings that no longer apply. Called after an instance is deleted. */
export function removeInstanceFromGateways(txn: WriteTxn, index: Index, service: NodeService): void {
  if (service.Kind === 'connect-proxy' || service.Connect.Native) {
    const name = service.Kind === 'connect-proxy' ? service.Proxy.DestinationServiceName : service.Service
    if (!isInMesh(txn, name)) dropFromWildcards(txn, index, name)
  }
  dropFromWildcards(txn, index, service.Service)
}

/** Updates the mappings when service-defaults with a `Destination` were stored or are about to be deleted. */
export function updateDestination(txn: WriteTxn, index: Index, name: string, change: 'put' | 'deleted'): void {
  const found = serviceKindOf(txn, name)
  if (change === 'put') {
    const kind = found === '' ? 'destination' : found
    addToWildcards(txn, index, name, kind)
    setServiceKind(txn, index, name, kind)
    return
  }
  const kind = found === 'destination' ? '' : found
  addToWildcards(txn, index, name, kind)
  dropFromWildcards(txn, index, name, true)
  setServiceKind(txn, index, name, kind)
}

export const keepsListedServices = (txn: ReadTxn): boolean => systemMetadata(txn, KEEP_LISTED_SERVICES) !== undefined

export function gatewayEntries(txn: ReadTxn): (IngressGateway | TerminatingGateway)[] {
  const kinds = ['ingress-gateway', 'terminating-gateway']
  return kinds.flatMap((kind) => [...txn.prefix('config-entries', configPrefix(kind))] as IngressGateway[])
}

export function listsBesideWildcard(entry: ConfigEntry): boolean {
  const isMixed = ({ Services }: { Services: readonly { Name: string }[] | null }) =>
    Services !== null && Services.length > 1 && Services.some(({ Name }) => Name === WILDCARD)
  if (entry.Kind === 'ingress-gateway') return entry.Listeners?.some(isMixed) ?? false
  return entry.Kind === 'terminating-gateway' && isMixed(entry)
}

/** Converts the mappings of listed services from or to Consul's, after `KEEP_LISTED_SERVICES` has changed. */
export function convertListedServices(txn: WriteTxn, index: Index): void {
  const keeps = keepsListedServices(txn)
  for (const entry of gatewayEntries(txn).filter(listsBesideWildcard)) {
    for (const own of mappingsOf(txn, entry)) {
      const wildcard = txn.get('gateway-services', keyOf({ ...own, Service: { Name: WILDCARD } }))
      if (own.Service.Name === WILDCARD || wildcard?.GatewayKind !== entry.Kind) continue
      const row = txn.get('gateway-services', keyOf(own))
      const { Service, ServiceKind } = row ?? own
      if (keeps && row?.FromWildcard !== false) {
        putMapping(txn, index, { ...own, Service, ServiceKind, inConsul: row ? 'overwritten' : 'deleted' })
      } else if (!keeps && row?.inConsul === 'overwritten') {
        putMapping(txn, index, { ...wildcard, Service, ServiceKind, FromWildcard: true })
      } else if (!keeps && row?.inConsul === 'deleted') {
        txn.delete('gateway-services', keyOf(row))
        raiseTableIndex(txn, GATEWAY_INDEX_KEY, index)
      }
    }
  }
}

/** Whether a wildcard matches a service: ingress gateways need it in the mesh, terminating gateways outside. */
function wildcardMatches({ GatewayKind }: GatewayService, inMesh: boolean, outOfMesh: boolean): boolean {
  return GatewayKind === 'terminating-gateway' ? outOfMesh : inMesh
}

/** @param pending mesh membership implied by an instance that is not stored yet */
function addToWildcards(
  txn: WriteTxn,
  index: Index,
  name: string,
  ServiceKind: string,
  pending: { inMesh?: boolean; outOfMesh?: boolean } = {},
): void {
  const wildcards = mappingsInConsul(txn, WILDCARD)
  if (wildcards.length === 0) return
  const inMesh = pending.inMesh ?? isInMesh(txn, name)
  const outOfMesh = pending.outOfMesh ?? (ServiceKind === 'destination' || isOutOfMesh(txn, name))
  for (const row of wildcards) {
    if (!wildcardMatches(row, inMesh, outOfMesh)) continue
    const Service = { Name: name }
    const own = txn.get('gateway-services', keyOf({ ...row, Service }))
    const isKept = own?.FromWildcard === false && name !== WILDCARD && keepsListedServices(txn)
    if (isKept) putMapping(txn, index, { ...own, Service, ServiceKind, inConsul: 'overwritten' })
    else putMapping(txn, index, { ...row, Service, FromWildcard: true, ServiceKind })
  }
}

function dropFromWildcards(txn: WriteTxn, index: Index, name: string, losesDestination = false): void {
  const rows = mappingsInConsul(txn, name)
  if (rows.length === 0) return
  const inMesh = isInMesh(txn, name)
  const outOfMesh = isOutOfMesh(txn, name) || (!losesDestination && destinationOf(txn, name) !== null)
  for (const row of rows) {
    if (!row.FromWildcard && row.inConsul === undefined)
      setServiceKind(txn, index, row.Service.Name, serviceKindOf(txn, row.Service.Name))
    else if (!wildcardMatches(row, inMesh, outOfMesh)) {
      if (row.FromWildcard) txn.delete('gateway-services', keyOf(row))
      else
        putMapping(txn, index, {
          ...row,
          ServiceKind: losesDestination ? '' : serviceKindOf(txn, name),
          inConsul: 'deleted',
        })
      raiseTableIndex(txn, GATEWAY_INDEX_KEY, index)
    }
  }
}

/** Sets `ServiceKind` in the service's first gateway mapping only, like Consul. */
function setServiceKind(txn: WriteTxn, index: Index, name: string, ServiceKind: string): void {
  for (const row of mappingsInConsul(txn, name)) {
    putMapping(txn, index, { ...row, Service: { Name: name }, ServiceKind })
    return
  }
}

/** Returns "service" if it has instances, "destination" if it has an address outside the mesh, otherwise "". */
export function serviceKindOf(txn: ReadTxn, name: string): string {
  for (const _instance of txn.by('services-by-name', serviceNamePrefix(name))) return 'service'
  return destinationOf(txn, name) === null ? '' : 'destination'
}

function destinationOf(txn: ReadTxn, name: string): ServiceDefaults['Destination'] {
  const entry = txn.get('config-entries', configKey('service-defaults', name)) as ServiceDefaults | undefined
  return entry?.Destination ?? null
}

/** Whether the service has a sidecar proxy or is Connect-native. */
function isInMesh(txn: ReadTxn, name: string): boolean {
  for (const _instance of txn.by('services-by-destination', serviceNamePrefix(name))) return true
  return false
}

function isOutOfMesh(txn: ReadTxn, name: string): boolean {
  for (const { Service } of txn.by('services-by-name', serviceNamePrefix(name)))
    if (!Service.Connect.Native) return true
  return false
}

/**
 * Whether a terminating gateway has "*", and none has this name although it has instances, such as those of a gateway.
 */
export function isLeftOutOfTerminatingWildcard(txn: ReadTxn, name: string): boolean {
  const isTerminated = (service: string) =>
    mappingsInConsul(txn, service).some(({ GatewayKind }) => GatewayKind === 'terminating-gateway')
  return isTerminated(WILDCARD) && !isTerminated(name) && isOutOfMesh(txn, name)
}

/** Returns a gateway's mappings. */
export function gatewayMappings(txn: ReadTxn, gateway: string): Iterable<GatewayService> {
  return txn.prefix('gateway-services', serviceNamePrefix(gateway))
}

/** Returns a service's mappings. */
export function gatewaysOf(txn: ReadTxn, service: string): Iterable<GatewayService> {
  return txn.by('gateway-services-by-service', serviceNamePrefix(service))
}

/** Returns those of a service's mappings that a Consul server has too. Only they may affect other rows. */
export function mappingsInConsul(txn: ReadTxn, service: string): MappingRow[] {
  const rows = [...txn.by('gateway-services-by-service', serviceNamePrefix(service))]
  return rows.filter(({ inConsul }) => inConsul !== 'deleted')
}

function listed(entry: IngressGateway | TerminatingGateway): unknown {
  return entry.Kind === 'ingress-gateway' ? entry.Listeners : entry.Services
}

const NO_MAPPING: Omit<GatewayService, 'Gateway' | 'Service' | 'GatewayKind'> = {
  Port: 0,
  Protocol: '',
  Hosts: null,
  CAFile: '',
  CertFile: '',
  KeyFile: '',
  SNI: '',
  FromWildcard: false,
  ServiceKind: '',
  CreateIndex: 0,
  ModifyIndex: 0,
}

function* mappingsOf(txn: ReadTxn, entry: IngressGateway | TerminatingGateway): Iterable<GatewayService> {
  const Gateway = { Name: entry.Name }
  const GatewayKind = entry.Kind
  if (entry.Kind === 'terminating-gateway') {
    for (const { Name, CAFile, CertFile, KeyFile, SNI } of entry.Services ?? []) {
      const ServiceKind = serviceKindOf(txn, Name)
      yield { ...NO_MAPPING, Gateway, Service: { Name }, GatewayKind, CAFile, CertFile, KeyFile, SNI, ServiceKind }
    }
    return
  }
  for (const { Port, Protocol, Services } of entry.Listeners ?? []) {
    for (const { Name, Hosts } of Services ?? []) {
      yield { ...NO_MAPPING, Gateway, Service: { Name }, GatewayKind, Hosts, Port, Protocol }
    }
  }
}

/** Expands a wildcard. Services that the entry lists explicitly keep their own mapping. */
function* addAllServices(txn: WriteTxn, index: Index, wildcard: GatewayService): Slices<void> {
  const add = (Name: string, ServiceKind: string) => {
    const mapping = { ...wildcard, Service: { Name }, ServiceKind, FromWildcard: true }
    if (txn.get('gateway-services', keyOf(mapping)) === undefined) putMapping(txn, index, mapping)
  }
  const names = new Set<string>()
  for (const { Service } of txn.prefix('services', '')) {
    if (Service.Kind === '' && Service.Service !== CONSUL_SERVICE) names.add(Service.Service)
    if (txn.slice.full()) yield
  }
  for (const name of names) {
    if (wildcardMatches(wildcard, isInMesh(txn, name), isOutOfMesh(txn, name))) add(name, wildcard.ServiceKind)
    if (txn.slice.full(ROW_WRITE)) yield
  }
  for (const entry of txn.prefix('config-entries', configPrefix('service-defaults'))) {
    if ((entry as ServiceDefaults).Destination) add(entry.Name, 'destination')
    if (txn.slice.full(ROW_WRITE)) yield
  }
}

function putMapping(txn: WriteTxn, index: Index, mapping: MappingRow): void {
  const before = txn.get('gateway-services', keyOf(mapping))
  if (before !== undefined && sameMapping(before, mapping)) return
  txn.put('gateway-services', { ...mapping, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
  raiseTableIndex(txn, GATEWAY_INDEX_KEY, index)
}

function sameMapping(a: GatewayService, b: GatewayService): boolean {
  const normalize = (row: GatewayService) => ({ ...row, Hosts: row.Hosts ?? [], CreateIndex: 0, ModifyIndex: 0 })
  return deepEqual(normalize(a), normalize(b))
}

function keyOf({ Gateway, Service, Port }: GatewayService): string {
  return gatewayServiceKey(Gateway.Name, Service.Name, Port)
}
