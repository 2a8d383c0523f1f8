/**
 * JSON encoding of config entries, intentions, discovery chains and gateway services, with Consul's field order and
 * omissions. As in Go, fields that a custom marshaler shadows (durations) come first.
 */
import {
  CONFIG_KINDS,
  type ConfigEntry,
  ENTRY_FIELDS,
  type UnknownEntry,
} from '../../model/config-entries/config-entry.ts'
import { type CompiledDiscoveryChain, discoveryChain } from '../../model/mesh/discovery-chain.ts'
import { type GatewayService, gatewayService } from '../../model/mesh/gateway.ts'
import { type Intention, intention } from '../../model/mesh/intention.ts'
import { jsonOf } from './fields.ts'
import { atDepth, type Depth, jsonValue } from './json.ts'

const ENTRIES = new Map(
  CONFIG_KINDS.map((kind) => [kind as string, jsonOf(ENTRY_FIELDS[kind]) as (entry: ConfigEntry) => string]),
)

export function configEntryJson(entry: ConfigEntry, depth: Depth): string {
  const encode = ENTRIES.get(entry.Kind)
  return atDepth(encode === undefined ? unknownJson(entry as UnknownEntry) : encode(entry), depth)
}

/** An entry of a kind from a newer version, whose field order is unknown. */
function unknownJson({ Kind, Name, Meta, others, CreateIndex, ModifyIndex }: UnknownEntry): string {
  return jsonValue({ Kind, Name, ...others, Meta: Meta ?? undefined, CreateIndex, ModifyIndex }, true)
}

const compactIntention = jsonOf(intention)

/** Writes absent metadata as `{}`, so that clients can index it. */
export function intentionJson(row: Intention, depth: Depth): string {
  return atDepth(compactIntention(row.Meta === null ? { ...row, Meta: {} } : row), depth)
}

const compactGatewayService = jsonOf(gatewayService)

export function gatewayServiceJson(row: GatewayService, depth: Depth): string {
  return atDepth(compactGatewayService(row), depth)
}

const compactChain = jsonOf(discoveryChain)

export function chainJson(chain: CompiledDiscoveryChain, depth: Depth): string {
  return atDepth(compactChain(chain), depth)
}
