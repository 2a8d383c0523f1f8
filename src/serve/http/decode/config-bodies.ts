/** Bodies of `/v1/config` and `/v1/discovery-chain`: from JSON, loosely typed, to configuration entries. */
import type { MeshGatewayConfig } from '../../../model/catalog.ts'
import { meshGateway } from '../../../model/config-entries/common.ts'
import {
  CONFIG_KINDS,
  type ConfigEntry,
  ENTRY_FIELDS,
  isConfigKind,
} from '../../../model/config-entries/config-entry.ts'
import { listed } from '../../../model/service-rules.ts'
import { badRequest } from '../framework/errors.ts'
import { asMap, type Findings, faultText, type Weak, weakDuration, weakStruct, weakText } from './weak-decode.ts'
import { weakOf } from './weak-fields.ts'

/** Who sends back what was read has them, spelt just so. They are the servers' to set. */
const PASSED_OVER = { CreateIndex: () => 0, ModifyIndex: () => 0, Hash: () => 0n }
const INDEXES: readonly string[] = ['CreateIndex', 'ModifyIndex']
const LOWER_INDEXES: readonly string[] = INDEXES.map((name) => name.toLowerCase())

function isMisspeltIndex(name: string): boolean {
  return !INDEXES.includes(name) && LOWER_INDEXES.includes(name.toLowerCase())
}

const ENTRIES = new Map(
  CONFIG_KINDS.map((kind) => {
    const read = weakOf(ENTRY_FIELDS[kind], { ...PASSED_OVER, Kind: () => kind })
    return [kind, read as Weak<ConfigEntry>]
  }),
)

/** Throws `HttpError` (400) for what is no entry. @param found as of `readEntry` */
export function decodeEntry(body: unknown, found?: Findings): ConfigEntry {
  const read = readEntry(body, found)
  if (typeof read === 'string') throw undecodable(read)
  return read
}

/**
 * @param found empty; the same for all slices in which this is done
 * @returns what is wrong, for what is no entry
 */
export function readEntry(body: unknown, found: Findings = nothingFound()): ConfigEntry | string {
  const given: Findings = nothingFound()
  const raw = asMap(body ?? {}, '', given)
  if (raw === undefined) return given.faults[0]!
  const kindGiven = Object.hasOwn(raw, 'Kind') ? raw.Kind : raw.kind
  if (kindGiven === undefined) return 'Payload does not contain a kind/Kind key at the top level'
  if (typeof kindGiven !== 'string') return 'Kind value in payload is not a string'
  if (kindGiven === 'sameness-group') return 'sameness-groups are an enterprise-only feature'
  if (!isConfigKind(kindGiven)) return `invalid config entry kind: ${kindGiven}`
  const entry = ENTRIES.get(kindGiven)!(raw, '', found)
  const fault = faultText(found)
  if (fault !== undefined) return fault
  const unknown = [...found.unused, ...Object.keys(raw).filter(isMisspeltIndex)].map((name) =>
    name.toLowerCase().endsWith('namespace')
      ? `invalid config key ${JSON.stringify(name)}, namespaces are a consul enterprise feature`
      : `invalid config key ${JSON.stringify(name)}`,
  )
  if (unknown.length > 0) return listed(unknown)
  return entry
}

export function nothingFound(): Findings {
  return { faults: [], unused: [] }
}

export interface ChainOverrides {
  OverrideMeshGateway: MeshGatewayConfig
  OverrideProtocol: string
  OverrideConnectTimeout: number
}

const overrides = weakStruct<ChainOverrides>(
  { OverrideMeshGateway: weakOf(meshGateway), OverrideProtocol: weakText, OverrideConnectTimeout: weakDuration },
  {
    override_mesh_gateway: 'OverrideMeshGateway',
    override_protocol: 'OverrideProtocol',
    override_connect_timeout: 'OverrideConnectTimeout',
  },
)

/** Names that are not known are passed over here. Throws `HttpError` (400). */
export function decodeOverrides(raw: Record<string, unknown>): ChainOverrides {
  const found = nothingFound()
  const decoded = overrides(raw, '', found)
  const fault = faultText(found)
  if (fault !== undefined) throw undecodable(fault)
  return decoded
}

export function undecodable(why: string): Error {
  return badRequest(`Request decoding failed: ${why}`)
}
